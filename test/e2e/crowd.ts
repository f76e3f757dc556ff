/** Connections to one port that say nothing, half of something, or a byte every second. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { type ConnectionOptions, connect as connectSecurely } from 'node:tls';

/** Silent connections are opened this many at a time. */
const STEP = 200;
/** The start of a TLS handshake of 512 bytes. */
const HALF_HANDSHAKE = Buffer.from('16030102000100', 'hex');
const HALF_UPGRADE = Buffer.from('GET / HTTP/1.1\r\nHost: x\r\nUpgrade: websocket\r\n');

function keysIn(directory: string): ConnectionOptions {
  const [key, cert, ca] = ['tls.key', 'tls.crt', 'ca.crt'].map((name) => readFileSync(join(directory, name)));
  return { key, cert, ca, checkServerIdentity: () => undefined };
}

export class Crowd {
  readonly #target: { readonly host: string; readonly port: number };
  readonly #keys: ConnectionOptions | null;
  readonly #sockets = new Set<Socket>();

  /** With a directory of `certificates`, every other slow connection gets past the TLS handshake. */
  constructor(address: string, certificates: string | null) {
    const [host = '', port] = address.split(':');
    this.#target = { host, port: Number(port) };
    this.#keys = certificates === null ? null : keysIn(certificates);
  }

  /** Opens `count` connections that send a byte every second. */
  async addSlow(count: number): Promise<void> {
    for (let number = 0; number < count; number += 1) {
      const keys = number % 2 === 0 ? this.#keys : null;
      if (keys === null) this.#dribble(await this.#anonymous(number), HALF_HANDSHAKE);
      else
        this.#dribble(await this.#join(connectSecurely({ ...this.#target, ...keys }), 'secureConnect'), HALF_UPGRADE);
    }
  }

  /** Opens `count` connections, of which half begin a handshake. They stay until the server closes them. */
  async addSilent(count: number): Promise<void> {
    for (let opened = 0; opened < count; opened += STEP) {
      const step = await Promise.all(Array.from({ length: STEP }, (_, number) => this.#anonymous(number)));
      for (const socket of step.slice(STEP / 2)) socket.write(HALF_HANDSHAKE);
    }
  }

  leave(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  /** From one of many addresses of this machine, so that the crowd is not a single host. */
  #anonymous(number: number): Promise<Socket> {
    return this.#join(connect({ ...this.#target, localAddress: `127.0.1.${1 + (number % 100)}` }), 'connect');
  }

  async #join(socket: Socket, event: string): Promise<Socket> {
    this.#sockets.add(socket);
    socket.once('close', () => this.#sockets.delete(socket));
    socket.on('error', () => {});
    socket.resume();
    await Promise.race([once(socket, event), once(socket, 'close')]).catch(() => {});
    return socket;
  }

  #dribble(socket: Socket, bytes: Buffer): void {
    if (socket.destroyed) return;
    let at = 0;
    const timer = setInterval(() => socket.write(bytes.subarray(at, ++at)), 1000);
    socket.once('close', () => clearInterval(timer));
  }
}
