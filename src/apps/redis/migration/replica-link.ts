/** Receives the replication stream of a running server, without the state before it. It acknowledges nothing, so `WAIT` never counts it. */
import type { Socket } from 'node:net';
import { idleClock } from '../../../base/clock.ts';
import { isScriptoriumError } from '../../../base/errors.ts';
import { command } from '../../resp/encode-command.ts';
import { binaryReplyParser } from '../../resp/reply-parser.ts';
import { expectLine } from '../replication/sync-link.ts';
import { SILENCE_MILLIS, unreachable } from './connection.ts';
import type { Endpoint } from './endpoint.ts';

const KEEP_ALIVE = command('REPLCONF', 'ACK', '0');
const KEEP_ALIVE_MILLIS = 250;

export class ReplicaLink {
  readonly #endpoint: Endpoint;
  readonly #socket: Socket;
  #offset = 0;
  #failure: Error | null = null;
  #wake: () => void = () => {};

  constructor(endpoint: Endpoint) {
    this.#endpoint = endpoint;
    this.#socket = endpoint.dial().setTimeout(SILENCE_MILLIS);
    this.#socket.on('timeout', () => this.close(new Error('it does not answer')));
    this.#socket.on('error', (error) => this.close(error));
    this.#socket.on('close', () => this.close(new Error('it closed the replication link')));
  }

  /** Resolves when all later commands will be given to `executed`. If that throws, the link is closed. */
  async open(executed: (words: readonly Buffer[]) => void): Promise<void> {
    try {
      await this.#skipState(await this.#handshake());
    } catch (error) {
      throw this.close(error as Error);
    }
    const parse = binaryReplyParser(
      (words) => executed(words as Buffer[]),
      (error) => this.close(error),
    );
    this.#socket.on('data', (bytes: Buffer) => {
      parse(bytes);
      this.#offset += bytes.length;
      this.#wake();
    });
    this.#socket.resume();
    this.#keepAlive();
  }

  /** Resolves when the commands up to this offset were given out. Rejects if the link is closed, also after that. */
  async reach(offset: number): Promise<void> {
    const late = (): Error => this.close(new Error('its replication stream stands still'));
    while (this.#failure === null && this.#offset < offset) {
      const cancel = idleClock.setTimer(SILENCE_MILLIS, late);
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
      cancel();
    }
    if (this.#failure !== null) throw this.#failure;
  }

  /** Returns the first reason for which it was closed. */
  close(reason: Error = new Error('the replication link was closed')): Error {
    this.#failure ??= isScriptoriumError(reason) ? reason : unreachable(this.#endpoint.name, reason.message);
    this.#socket.destroy();
    this.#wake();
    return this.#failure;
  }

  /** Returns the mark with which the state ends. The filter makes it a state without keys. */
  async #handshake(): Promise<string> {
    const { credentials } = this.#endpoint;
    const login = credentials.length === 0 ? [] : [['AUTH', ...credentials]];
    for (const words of [...login, ['REPLCONF', 'capa', 'eof', 'rdb-filter-only', '']]) {
      this.#socket.write(command(...words));
      await expectLine(this.#socket, /^\+/);
    }
    this.#socket.write(command('PSYNC', '?', '-1'));
    this.#offset = Number((await expectLine(this.#socket, /^\+FULLRESYNC \w+ (\d+)$/))[1]);
    return (await expectLine(this.#socket, /^\$EOF:(.{40})$/))[1] as string;
  }

  /** Nothing follows the mark until the first acknowledgement. */
  async #skipState(mark: string): Promise<void> {
    let tail = '';
    for await (const bytes of this.#socket.iterator({ destroyOnReturn: false })) {
      tail = (tail + (bytes as Buffer).toString('latin1')).slice(-mark.length);
      if (tail === mark) return;
    }
    throw new Error('it closed the replication link');
  }

  #keepAlive(): void {
    if (this.#failure !== null) return;
    this.#socket.write(KEEP_ALIVE);
    idleClock.setTimer(KEEP_ALIVE_MILLIS, () => this.#keepAlive());
  }
}
