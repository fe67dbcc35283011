// A NestJS application with a queue of named jobs. Compile it as any NestJS code, with
// `experimentalDecorators` and `emitDecoratorMetadata`.
//   node nestjs.js ADDRESS ...   signs up these users, and sends mail until SIGINT or SIGTERM
import { setTimeout as sleep } from 'node:timers/promises';
import {
  Global,
  Inject,
  Injectable,
  Module,
  type OnApplicationBootstrap,
  type OnApplicationShutdown,
  type OnModuleDestroy,
  type Provider,
} from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { Clerk } from 'quorate';
import { type NamedQueue, namedQueue, type QueueOptions } from 'quorate/recipes';

const endpoints =
  process.env['QUORATE_ENDPOINTS'] ?? '127.0.0.1:2379,127.0.0.1:22379,127.0.0.1:32379';

@Global()
@Module({
  providers: [{ provide: Clerk, useFactory: () => Clerk.connect({ endpoints }) }],
  exports: [Clerk],
})
class QuorateModule implements OnApplicationShutdown {
  constructor(private readonly clerk: Clerk) {}

  // This is the last hook, so all workers have stopped.
  async onApplicationShutdown(): Promise<void> {
    await this.clerk.close();
  }
}

function provideQueue(name: string, options?: QueueOptions): Provider {
  const useFactory = (clerk: Clerk) => namedQueue(clerk, name, options);
  return { provide: `queue:${name}`, inject: [Clerk], useFactory };
}

const InjectQueue = (name: string) => Inject(`queue:${name}`);

interface MailJobs {
  welcome: { data: { to: string }; result: string };
  tips: { data: { to: string; week: number }; result: string };
}

@Injectable()
class UsersService {
  constructor(@InjectQueue('mail') private readonly mail: NamedQueue<MailJobs>) {}

  async signUp(to: string): Promise<void> {
    await this.mail.add({ to }, { name: 'welcome', id: `welcome-${to}` });
    await this.mail.add({ to, week: 1 }, { name: 'tips', id: `tips-${to}` });
  }
}

@Injectable()
class Mailer {
  async send(to: string, subject: string, signal: AbortSignal): Promise<string> {
    if (!to.includes('@')) throw new RangeError(`${to} is no address`);
    console.log(`sending "${subject}" to ${to}`);
    await sleep(1_000, null, { signal }); // The call of a real mail service goes here.
    return subject;
  }
}

@Injectable()
class MailProcessor implements OnApplicationBootstrap, OnModuleDestroy {
  private readonly stop = new AbortController();
  private worker?: Promise<void>;

  constructor(
    @InjectQueue('mail') private readonly mail: NamedQueue<MailJobs>,
    private readonly mailer: Mailer,
  ) {}

  // Do not await the worker here: it runs until the stop. If it fails, the process ends.
  onApplicationBootstrap(): void {
    this.worker = this.mail.work(
      {
        welcome: ({ data }, { signal }) => this.mailer.send(data.to, 'Welcome', signal),
        tips: ({ data }, { signal }) => this.mailer.send(data.to, `Tips ${data.week}`, signal),
      },
      {
        signal: this.stop.signal,
        retryIf: (error) => !(error instanceof RangeError),
        onCompleted: (_, job) => console.log(`completed ${job.id}`),
        onError: (error, job) => console.log(`error in ${job.id}: ${error}`),
        onFailed: (_, job) => console.log(`failed ${job.id}`),
      },
    );
  }

  // This is the first hook, so running handlers can still use the modules that this one imports.
  async onModuleDestroy(): Promise<void> {
    this.stop.abort();
    await this.worker;
  }
}

@Module({
  imports: [QuorateModule],
  providers: [provideQueue('mail'), UsersService, Mailer, MailProcessor],
})
class AppModule {}

// A web application calls `NestFactory.create` and `listen` instead.
const app = await NestFactory.createApplicationContext(AppModule, { logger: ['warn', 'error'] });
app.enableShutdownHooks();
for (const address of process.argv.slice(2)) await app.get(UsersService).signUp(address);
