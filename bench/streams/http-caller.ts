/** A minimal HTTP client. `fetch` and `node:http` spend more time on a request than the measured servers do. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { splitAddress } from '../../src/net/address.ts';

const TYPE = 'application/octet-stream';
const RECEIVED = Buffer.alloc(4096);

/** A connection that repeats one append request. It can parse only responses without a body. */
export class HttpCaller {
  readonly #socket: Socket;
  readonly #request: Buffer;
  #answer = '';
  #pending: { resolve(): void; reject(error: Error): void } | null = null;

  private constructor(address: string, path: string, body: Uint8Array) {
    const head = `POST ${path} HTTP/1.1\r\nHost: ${address}\r\nContent-Type: ${TYPE}\r\nContent-Length: ${body.length}\r\n\r\n`;
    this.#request = Buffer.concat([Buffer.from(head), body]);
    const onread = { buffer: RECEIVED, callback: (bytes: number) => this.#received(bytes) };
    this.#socket = connect({ ...splitAddress(address), noDelay: true, onread });
    this.#socket.on('error', () => {}).on('close', () => this.#pending?.reject(new Error('the connection was closed')));
  }

  static async create(address: string, path: string): Promise<void> {
    const response = await fetch(`http://${address}${path}`, { method: 'PUT', headers: { 'content-type': TYPE } });
    if (!response.ok) throw new Error(`PUT ${path}: ${response.status} ${await response.text()}`);
  }

  static async connect(address: string, path: string, body: Uint8Array): Promise<HttpCaller> {
    const caller = new HttpCaller(address, path, body);
    await once(caller.#socket, 'connect');
    return caller;
  }

  append(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#pending = { resolve, reject };
      this.#socket.write(this.#request);
    });
  }

  #received(bytes: number): boolean {
    this.#answer += RECEIVED.toString('latin1', 0, bytes);
    if (!this.#answer.includes('\r\n\r\n')) return true;
    if (this.#answer.startsWith('HTTP/1.1 204')) this.#pending?.resolve();
    else this.#pending?.reject(new Error(`an append was answered with ${this.#answer}`));
    this.#answer = '';
    return true;
  }

  close(): void {
    this.#socket.destroy();
  }
}
