/** An HTTP proxy in front of an S3 server, which injects the faults of an object store and of the network. */
import { once } from 'node:events';
import { createServer, type IncomingMessage, request, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { setTimeout as pause } from 'node:timers/promises';
import { reset } from './reset.ts';

/** What happens to one request. With `lostAnswer` and the faults after it, the server has executed the request. */
export type S3Fault =
  | 'none'
  | 'reset'
  | 'silence'
  | 'slowDown'
  | 'notFound'
  | 'emptyAnswer'
  | 'delay'
  | 'lostAnswer'
  | 'errorAfterwards'
  | 'cutBody'
  | 'stalledBody';

/** The faults that make a request fail at once. Tests draw from them to imitate a store that fails at random. */
export const S3_ERRORS: readonly S3Fault[] = [
  'reset',
  'slowDown',
  'notFound',
  'lostAnswer',
  'errorAfterwards',
  'cutBody',
];

const DELAY_MILLIS = 3000;

export class S3Proxy implements Disposable {
  /** Chooses the fault for each request. */
  fault: () => S3Fault = () => 'none';
  /** How many requests have met a fault. */
  faults = 0;
  readonly #server: Server;
  readonly #target: string;

  private constructor(target: string) {
    this.#target = target;
    this.#server = createServer((incoming, answer) => this.#handle(incoming, answer).catch(() => answer.destroy()));
  }

  static async start(target: string): Promise<S3Proxy> {
    const proxy = new S3Proxy(target);
    await once(proxy.#server.listen(0, '127.0.0.1'), 'listening');
    return proxy;
  }

  get endpoint(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  [Symbol.dispose](): void {
    this.#server.close().closeAllConnections();
  }

  async #handle(incoming: IncomingMessage, answer: ServerResponse): Promise<unknown> {
    const fault = this.fault();
    if (fault !== 'none') this.faults += 1;
    if (fault === 'reset') return reset(incoming.socket);
    const sent = await buffer(incoming);
    if (fault === 'silence') return null;
    if (fault === 'slowDown') return answerError(answer, 503, 'SlowDown');
    if (fault === 'notFound') return answer.writeHead(404).end();
    if (fault === 'emptyAnswer') return answer.end();
    if (fault === 'delay') await pause(DELAY_MILLIS);

    // The header `host` is signed, so it stays as it is.
    const { expect: _, ...headers } = incoming.headers;
    const forwarded = request(this.#target, { method: incoming.method, path: incoming.url, headers }).end(sent);
    const [real] = (await once(forwarded, 'response')) as [IncomingMessage];
    const body = await buffer(real);
    if (fault === 'lostAnswer') return reset(incoming.socket);
    if (fault === 'errorAfterwards') return answerError(answer, 500, 'InternalError');
    answer.writeHead(real.statusCode ?? 500, real.headers);
    if (fault !== 'cutBody' && fault !== 'stalledBody') return answer.end(body);
    return answer.write(body.subarray(0, body.length >> 1), () => fault === 'cutBody' && answer.destroy());
  }
}

const answerError = (answer: ServerResponse, status: number, code: string): unknown =>
  answer.writeHead(status).end(`<Error><Code>${code}</Code><Message>made by the proxy</Message></Error>`);
