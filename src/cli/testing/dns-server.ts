import { createSocket, type Socket } from 'node:dgram';
import { once } from 'node:events';

/** DNS records by name: `SRV` as `port host`, `A` as an address. */
export type Zone = Readonly<
  Record<string, readonly (readonly [type: 'SRV' | 'A', data: string])[]>
>;

const TYPES = { A: 1, SRV: 33 } as const;
const NAME_ERROR = 3;

/** A DNS server on the loopback for one zone. It reports that other names do not exist. */
export class DnsServer {
  readonly #socket: Socket;

  private constructor(socket: Socket) {
    this.#socket = socket;
  }

  static async open(zone: Zone): Promise<DnsServer> {
    const socket = createSocket('udp4');
    socket.on('message', (question, from) => {
      socket.send(answerTo(question, zone), from.port, from.address);
    });
    socket.bind(0, '127.0.0.1');
    await once(socket, 'listening');
    return new DnsServer(socket);
  }

  /** As `Resolver.setServers` takes it. */
  get address(): string {
    return `127.0.0.1:${this.#socket.address().port}`;
  }

  close(): void {
    this.#socket.close();
  }
}

/** RFC 1035, section 4: header, the question again, and records that point to its name. */
function answerTo(question: Buffer, zone: Zone): Buffer {
  const labels: string[] = [];
  let at = 12;
  for (let length = question[at] ?? 0; length > 0; length = question[at] ?? 0) {
    labels.push(question.toString('latin1', at + 1, at + 1 + length));
    at += 1 + length;
  }
  const type = question.readUInt16BE(at + 1);
  const records = zone[labels.join('.').toLowerCase()];
  const answers = (records ?? []).filter(([name]) => TYPES[name] === type);
  const head = Buffer.alloc(12);
  head.writeUInt16BE(question.readUInt16BE(0), 0);
  head.writeUInt16BE(0x8180 | (records === undefined ? NAME_ERROR : 0), 2);
  head.writeUInt16BE(1, 4);
  head.writeUInt16BE(answers.length, 6);
  return Buffer.concat([
    head,
    question.subarray(12, at + 5),
    ...answers.map(([name, data]) => record(type, name === 'A' ? ipv4(data) : srv(data))),
  ]);
}

function record(type: number, data: Buffer): Buffer {
  const head = Buffer.alloc(12);
  head.writeUInt16BE(0xc00c, 0); // the name in the question
  head.writeUInt16BE(type, 2);
  head.writeUInt16BE(1, 4);
  head.writeUInt16BE(data.length, 10);
  return Buffer.concat([head, data]);
}

function ipv4(address: string): Buffer {
  return Buffer.from(address.split('.').map(Number));
}

function srv(text: string): Buffer {
  const [port = '', host = ''] = text.split(' ');
  const head = Buffer.alloc(6);
  head.writeUInt16BE(Number(port), 4);
  const labels = host.split('.').map((label) => Buffer.from([label.length, ...Buffer.from(label)]));
  return Buffer.concat([head, ...labels, Buffer.from([0])]);
}
