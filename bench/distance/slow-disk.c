/*
 * slow-disk FILE PROGRAM [ARGUMENT...]
 *
 * Runs the program, and delays each of its syncs by the milliseconds that stand in FILE at that
 * moment. A sync is fsync, fdatasync, or a write to a descriptor with O_DSYNC. The calls are caught
 * by seccomp (Linux 5.19), because etcd is linked statically and would ignore LD_PRELOAD.
 */
#define _GNU_SOURCE
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

/* So many calls can wait at once. */
#define THREADS 16
#define CATCH(call) \
  BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, call, 0, 1), BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF)

static const char *delay_path;
static int listener;
static pthread_mutex_t receiving = PTHREAD_MUTEX_INITIALIZER;

/* Returns 0 if the file lacks the number. */
static unsigned number_in(const char *path, const char *format) {
  unsigned number = 0;
  FILE *file = fopen(path, "r");
  if (file == NULL) return 0;
  if (fscanf(file, format, &number) != 1) number = 0;
  fclose(file);
  return number;
}

static int is_sync(const struct seccomp_notif *call) {
  if (call->data.nr == SYS_fsync || call->data.nr == SYS_fdatasync) return 1;
  char path[64];
  snprintf(path, sizeof path, "/proc/%u/fdinfo/%d", call->pid, (int)call->data.args[0]);
  return (number_in(path, "pos: %*s flags: %o") & O_DSYNC) != 0;
}

static void *serve(void *unused) {
  for (;;) {
    struct seccomp_notif call = {0};
    pthread_mutex_lock(&receiving);
    int failed = ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call);
    pthread_mutex_unlock(&receiving);
    /* The caller was interrupted or killed. */
    if (failed) continue;
    if (is_sync(&call)) usleep(1000 * number_in(delay_path, "%u"));
    struct seccomp_notif_resp go_on = {.id = call.id, .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE};
    ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &go_on);
  }
  return unused;
}

int main(int count, char **words) {
  if (count < 3) return fputs("usage: slow-disk FILE PROGRAM [ARGUMENT...]\n", stderr), 2;
  delay_path = words[1];
  struct sock_filter rules[] = {
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
      CATCH(SYS_fsync),
      CATCH(SYS_fdatasync),
      CATCH(SYS_pwrite64),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
  };
  struct sock_fprog filter = {sizeof rules / sizeof *rules, rules};
  /* Go signals its threads often, and each signal would restart the delay. */
  int flags = SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV;
  prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
  listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &filter);
  if (listener < 0) return perror("slow-disk: seccomp"), 1;

  /* The program keeps this process id, so that a signal reaches it. */
  pid_t program = getpid(), helper = fork();
  if (helper != 0) {
    if (helper > 0) execvp(words[2], words + 2);
    return perror("slow-disk"), 1;
  }
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  if (getppid() != program) return 0;
  pthread_t thread;
  for (int started = 1; started < THREADS; started++) pthread_create(&thread, NULL, serve, NULL);
  serve(NULL);
}
