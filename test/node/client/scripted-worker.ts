/**
 * A fake worker for tests of the client. It listens on a real port and speaks the real protocol, but queues handshakes
 * and requests, so that the test decides when and how each is answered. It answers pings, requests to open a session
 * and requests for the list of workers by itself.
 */
import assert from 'node:assert/strict';
import { MAX_FRAME_BYTES } from '../../../src/core/limits.ts';
import { CLOSE_POLICY } from '../../../src/net/links/transport/close-codes.ts';
import { selectTransport } from '../../../src/net/links/transport/select.ts';
import type { Link, Listener } from '../../../src/net/links/transport/transport.ts';
import { sessionHeaderAt } from '../../../src/wire/batch/entries.ts';
import { type ClientReply, type ClientRequest, decodeRequest, encodeReply } from '../../../src/wire/client-protocol.ts';
import { livenessOf, PONG } from '../../../src/wire/frame.ts';
import { answerHello, decodeHandshake, encodeHandshake, type Hello } from '../../../src/wire/handshake.ts';
import { encodeResults } from '../../../src/wire/results.ts';

export const CLUSTER = 'c1'.repeat(16);

const OPENED = encodeResults([{ failed: false, bytes: new Uint8Array(0) }]);

export class ScriptedWorker {
  readonly #welcomes = new Queue<() => void>();
  readonly #requests = new Queue<{ request: ClientRequest; answer(reply: ClientReply): void }>();
  readonly #links = new Set<Link>();
  readonly #partings = new Queue<undefined>();
  #listener: Listener | undefined;
  /** The log index that the worker reports for each new session. */
  openedAt = 1;
  clusterId = CLUSTER;
  /** If true, the worker answers no ping, like a process that hangs. */
  hangs = false;
  /** The number of pings that the worker has left unanswered. */
  missedPings = 0;
  #others: readonly string[] = [];
  /** The links that watch the list of workers, each with the number of its request. */
  readonly #watching: { readonly link: Link; readonly request: number }[] = [];
  /** The number of handshakes that clients have begun. */
  greetings = 0;

  static async start(): Promise<ScriptedWorker> {
    const worker = new ScriptedWorker();
    const transport = await selectTransport('ws');
    worker.#listener = await transport.listen({
      host: '127.0.0.1',
      port: 0,
      maxFrameBytes: MAX_FRAME_BYTES,
      maxOutboxBytes: MAX_FRAME_BYTES,
      accept: (link) => {
        worker.#links.add(link);
        let greeted = false;
        return {
          message: (frame) => {
            if (!greeted) worker.#greet(link, decodeHandshake(frame) as Hello);
            else if (livenessOf(frame) === undefined) worker.#take(link, frame);
            else if (worker.hangs) worker.missedPings++;
            else link.send(PONG);
            greeted = true;
          },
          closed: () => {
            worker.#links.delete(link);
            worker.#partings.add(undefined);
          },
        };
      },
    });
    return worker;
  }

  /** Starts a worker that accepts every handshake at once. */
  static async welcoming(): Promise<ScriptedWorker> {
    const worker = await ScriptedWorker.start();
    worker.welcomeAll();
    return worker;
  }

  get address(): string {
    return `127.0.0.1:${this.#listener?.port}`;
  }

  /** Waits for the next handshake. Call the result to accept it. */
  greeting(): Promise<() => void> {
    return this.#welcomes.next();
  }

  /** Accepts every handshake from now on. On a busy host, a client may have to dial more than once. */
  welcomeAll(): void {
    void this.greeting().then((welcome) => {
      welcome();
      this.welcomeAll();
    });
  }

  /** Reports these workers to all clients, including those that connect later. */
  tellOf(addresses: readonly string[]): void {
    this.#others = addresses;
    for (const { link, request } of this.#watching) link.send(encodeReply({ kind: 'workers', request, addresses }));
  }

  /** Ends all links, as when the process is killed. */
  dropLinks(): void {
    for (const link of this.#links) link.close(CLOSE_POLICY, 'dropped');
  }

  /** Waits until a link closes, whether or not its handshake was complete. */
  parting(): Promise<undefined> {
    return this.#partings.next();
  }

  /** Waits for the next request from any client. */
  request(): ReturnType<Queue<{ request: ClientRequest; answer(reply: ClientReply): void }>['next']> {
    return this.#requests.next();
  }

  /** Answers the next request, which must ask for the status. */
  async answerStatus(status: unknown = { workerId: this.address }): Promise<void> {
    const { request, answer } = await this.request();
    assert.equal(request.kind, 'status');
    answer({ kind: 'statusReply', request: request.request, status });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#listener?.close();
  }

  #greet(link: Link, hello: Hello): void {
    const identity = { role: 'worker', id: 'w', key: 'f0'.repeat(16), address: this.address } as const;
    this.greetings++;
    this.#welcomes.add(() => void link.send(encodeHandshake(answerHello(hello, this.clusterId, identity))));
  }

  #tell(link: Link, request: number): void {
    this.#watching.push({ link, request });
    link.send(encodeReply({ kind: 'workers', request, addresses: this.#others }));
  }

  #take(link: Link, frame: Uint8Array): void {
    const request = decodeRequest(Buffer.from(frame));
    if (request.kind === 'relay') return;
    if (request.kind === 'watchWorkers') this.#tell(link, request.request);
    else if (request.kind === 'propose' && sessionHeaderAt(request.section, 0)?.session === 0)
      link.send(
        encodeReply({
          kind: 'proposed',
          request: request.request,
          firstIndex: this.openedAt,
          count: 1,
          results: OPENED,
        }),
      );
    else
      this.#requests.add({
        request,
        answer: (reply) => void link.send(encodeReply(reply)),
      });
  }
}

class Queue<T> {
  readonly #items: T[] = [];
  readonly #waiting: ((item: T) => void)[] = [];

  add(item: T): void {
    const taker = this.#waiting.shift();
    if (taker === undefined) this.#items.push(item);
    else taker(item);
  }

  next(): Promise<T> {
    const item = this.#items.shift();
    return item === undefined ? new Promise((resolve) => this.#waiting.push(resolve)) : Promise.resolve(item);
  }
}
