/** A client whose first requests wait for a leader. It is read meanwhile, or nobody would notice that it leaves. */
import type { Socket } from 'node:net';
import { systemClock } from '../../../base/clock.ts';
import { endGently } from '../../../net/lingering-close.ts';
import { mayBeOld } from '../../../net/request-reader.ts';
import * as resp from '../../resp/encode.ts';

/** How long the first request of a client waits for a leader. */
const WAIT_MILLIS = 5000;
/** A leader that is known and well is reached in this time. */
const AT_ONCE_MILLIS = 500;
/** For all waiting clients of this process together. */
const MAX_BYTES = 64 * 1024 * 1024;
const NO_LEADER = resp.error('CLUSTERDOWN no leader can be reached; the command was not executed, connect again later');

let allBytes = 0;

export class WaitingClient {
  readonly #socket: Socket;
  readonly #since = systemClock.now();
  #requests: Buffer[] = [];
  #isDelayed = mayBeOld();

  constructor(socket: Socket, first: Buffer) {
    this.#socket = socket;
    socket.on('data', this.#keep).once('close', () => this.take());
    this.#keep(first);
  }

  /**
   * Whether its requests must not be executed any more. A client that has ended its side may still read, as `nc` does, or may have
   * left. So it is served only at once. The same holds for one that is not read, since its end would not be seen.
   */
  get isOverdue(): boolean {
    const waited = systemClock.now() - this.#since;
    const mayHaveLeft = this.#socket.readableEnded || this.#socket.isPaused();
    return waited >= WAIT_MILLIS || (mayHaveLeft && (this.#isDelayed || waited >= AT_ONCE_MILLIS));
  }

  /** Notes that no leader was there at once. */
  delayed(): void {
    this.#isDelayed = true;
  }

  /** Stops reading, and returns what was read. */
  take(): readonly Buffer[] {
    const requests = this.#requests;
    this.#requests = [];
    this.#socket.off('data', this.#keep);
    for (const { length } of requests) allBytes -= length;
    return requests;
  }

  refuse(): void {
    this.take();
    if (this.#socket.writable) this.#socket.write(NO_LEADER);
    endGently(this.#socket);
  }

  readonly #keep = (bytes: Buffer): void => {
    this.#requests.push(bytes);
    allBytes += bytes.length;
    if (allBytes > MAX_BYTES) this.#socket.pause();
  };
}
