/** A proxy connection: joins a client to the Redis port of the worker that leads. Every reply that comes from there is passed on. */
import type { Socket } from 'node:net';
import { setStallAwareTimeout, systemClock } from '../../../base/clock.ts';
import { endGently } from '../../../net/lingering-close.ts';
import { readRequests } from '../../../net/request-reader.ts';

/** A former leader has sent its last replies before it let another one lead. If it is silent for so long, it hangs. */
const SILENCE_MILLIS = 250;

export class ForwardedConnection {
  readonly #client: Socket;
  readonly #leader: Socket;

  /** `early`: the requests that were read already. `watch` sees all replies. */
  constructor(client: Socket, early: readonly Buffer[], leader: Socket, watch: (replies: Buffer) => void) {
    this.#client = client;
    this.#leader = leader;
    client.once('close', () => leader.destroy());
    leader.once('close', () => endGently(client));
    leader.once('end', () => leader.destroy());
    leader.on('drain', () => client.resume());
    leader.on('data', watch).pipe(client, { end: false });
    readRequests(client, early, {
      received: (requests) => {
        if (leader.writable && !leader.write(requests)) client.pause();
      },
      ended: () => this.finish(),
    });
  }

  /** Passes no more requests. The leader answers those that it has executed, gives up the blocked ones, and closes. */
  finish(): void {
    this.#leader.end();
    this.#client.resume(); // a client may read only when it has written everything
  }

  /** Passes no more requests, and does not wait for a leader that has been replaced and hangs. */
  abandon(): void {
    const leader = this.#leader;
    const { bytesRead } = leader;
    this.finish();
    setStallAwareTimeout(systemClock, SILENCE_MILLIS, () => {
      if (leader.destroyed) return;
      if (leader.bytesRead > bytesRead || this.#client.writableNeedDrain || leader.readableLength > 0) this.abandon();
      else leader.destroy();
    });
  }
}
