# How .ci/run runs, counts and reports its steps.

report=$(mktemp -d)
trap 'rm -rf "$report"' EXIT
touch "$report/failures"
# `as_newcomer` writes its results here too.
chmod 711 "$report"
mkdir -m 1777 "$report/json"

step() { printf '\n=== %s (%ss)\n' "$*" "$SECONDS"; }

# Said again at the end, where it is found.
failure() { printf '\nFAILED: %s\n' "$*" | tee -a "$report/failures"; }

# record NAME START 'PASSED FAILED': notes a step's result. All lanes append to one file.
record() { echo "$3 $2 $((SECONDS - $2)) ${lane:+meanwhile: }$1" >>"$report/steps"; }

# count FILE: prints the passed and failed tests of a vitest JSON report; no report is a failure.
# If `replay` is set, each failed file is noted after that command.
count() {
  node -e '
    const { appendFileSync, readFileSync } = require("node:fs");
    const path = require("node:path");
    const r = JSON.parse(readFileSync(process.argv[1], "utf8"));
    console.log([r.numPassedTests, r.numTotalTests - r.numPassedTests + (r.success || r.numFailedTests > 0 ? 0 : 1)].join(" "));
    for (const file of r.testResults.filter(({ status }) => status !== "passed")) {
      const failed = file.assertionResults.filter(({ status }) => status !== "passed");
      const texts = failed.map((test) => `${test.fullName} (${test.status})\n${test.failureMessages.join("\n")}`);
      const replay = process.argv[3] && `replay: ${process.argv[3]} ${path.relative(".", file.name)}\n`;
      appendFileSync(process.argv[2], `\n${file.name}\n${replay}${file.message}\n${texts.join("\n")}\n`);
    }
  ' "$1" "$report/failures" "${replay:-}" || echo '0 1'
}

# vitest NAME COMMAND…: counts the tests of one run of vitest.
vitest() {
  local name=$1 start=$SECONDS json="$report/json/run-$lane.json" code=0 numbers
  shift
  step "$name"
  "$@" --reporter=default --reporter=json --outputFile.json="$json" || { code=$?; failure "$name"; }
  numbers=$(count "$json")
  # An unhandled error fails the run, although every test has passed.
  if [ "$code" -ne 0 ] && [ "${numbers#* }" = 0 ]; then numbers="${numbers% *} 1"; fi
  record "$name" "$start" "$numbers"
  rm -f "$json"
}

# check NAME COMMAND…: one more check that passes or fails as a whole.
check() {
  local name=$1 start=$SECONDS numbers='1 0'
  shift
  step "$name"
  "$@" || { numbers='0 1'; failure "$name"; }
  record "$name" "$start" "$numbers"
}

# meanwhile FUNCTION: runs its steps in a lane that gets little more than the idle CPU time.
# Steps with real clocks need `niceness=0`.
lane=
declare -A lanes=()
meanwhile() {
  (
    lane=$1
    renice -n "${niceness:-15}" -p "$BASHPID" >/dev/null
    "$1"
  ) >"$report/$1.log" 2>&1 &
  lanes[$1]=$!
}

# collect [FUNCTION]: waits for all lanes or for this one, and prints their output.
collect() {
  local name
  for name in "${!lanes[@]}"; do
    [ "$name" = "${1:-$name}" ] || continue
    check "waiting for $name" wait "${lanes[$name]}"
    cat "$report/$name.log"
    unset "lanes[$name]"
  done
}

# clone_as_on_windows DIR: checks out the working tree's files, committed or not, as Git for Windows
# does. It uses a repository of its own, so it needs no history and changes none.
clone_as_on_windows() {
  local origin=$report/origin.git
  local git=(git --git-dir="$origin" --work-tree=. -c user.name=CI -c user.email=ci@localhost)
  git init --quiet --bare --initial-branch=main "$origin" &&
    "${git[@]}" add --all &&
    "${git[@]}" commit --quiet --no-verify --no-gpg-sign --message 'The working tree' &&
    git clone --quiet -c core.autocrlf=true "$origin" "$1" &&
    rm -rf "$1/.git" "$origin"
}

# as_newcomer COMMAND…: runs it in such a clone without .git, whose path has spaces and non-ASCII
# letters, in another time zone and locale, and not as root. As on a Mac, TMPDIR lies behind a link.
as_newcomer() (
  home=$report/home
  copy="$home/My Projects/Größe 日本"
  trap 'rm -rf "$home"' EXIT
  mkdir -p "$copy" "$home/bin" "$home/private/var/T"
  ln -s private/var "$home/var"
  clone_as_on_windows "$copy" || exit
  # The build for the tests is in node_modules, and stays valid because it goes by content.
  tar -c node_modules/ dist | tar -x -C "$copy"
  if [ "$EUID" = 0 ]; then
    # Node may be installed where only root can read.
    cp "$(node -p process.execPath)" "$home/bin/node"
    cp -r "$(dirname "$(realpath "$(command -v npm)")")/.." "$home/npm"
    ln -s ../npm/bin/npm-cli.js "$home/bin/npm"
    chown -R nobody "$home"
    set -- setpriv --reuid=nobody --regid="$(id -g nobody)" --clear-groups "$@"
  fi
  cd "$copy" && env -i HOME="$home" TMPDIR="$home/var/T/" PATH="$home/bin:$PATH" \
    TZ=Asia/Kathmandu LANG=tr_TR.UTF-8 "$@"
)

finish() {
  step 'done'
  echo ' start seconds'
  local passed=0 failed=0 good bad start seconds name
  while read -r good bad start seconds name; do
    printf '%6d %7d  %s\n' "$start" "$seconds" "$name"
    passed=$((passed + good))
    failed=$((failed + bad))
  done < <(sort -s -n -k 3,3 "$report/steps")
  sed -E '/^ +at .*(node_modules|node:|<anonymous>)/d' "$report/failures" | cut -c 1-2000
  echo "$passed passed, $failed failed"
  exit $((failed > 0))
}
