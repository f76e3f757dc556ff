/**
 * A TCP relay between the only worker of an idle cluster and a scribe. All that passes over their busy link is a heartbeat or its
 * answer, so it can time them although they are encrypted.
 */
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { LatencyHistogram } from '../../src/tools/load/latencies.ts';

/** A link with fewer answers a second, since it was opened, is the one over which the leader asks for a status. */
const MIN_ANSWERS = 2;

const portOf = (address: string): number => Number(address.split(':').at(-1));

export class HeartbeatTap {
  /** From one answered heartbeat to the next. It grows if the leader or the scribe is late. */
  readonly intervals = new LatencyHistogram();
  /** From a heartbeat to the scribe's answer. */
  readonly answers = new LatencyHistogram();
  readonly #server;

  private constructor(to: string) {
    this.#server = createServer({ noDelay: true }, (worker) =>
      this.#watch(worker, connect({ host: '127.0.0.1', port: portOf(to), noDelay: true })),
    );
  }

  static async start(from: string, to: string): Promise<HeartbeatTap> {
    const tap = new HeartbeatTap(to);
    await once(tap.#server.listen(portOf(from), '127.0.0.1'), 'listening');
    return tap;
  }

  reset(): void {
    this.intervals.reset();
    this.answers.reset();
  }

  close(): void {
    this.#server.close();
  }

  #watch(worker: Socket, scribe: Socket): void {
    const openedAt = performance.now();
    let count = 0;
    let sentAt: number | null = null;
    let answeredAt: number | null = null;
    worker.on('data', () => {
      sentAt ??= performance.now();
    });
    scribe.on('data', () => {
      if (sentAt === null) return;
      const now = performance.now();
      if (++count > (MIN_ANSWERS * (now - openedAt)) / 1000) {
        this.answers.record(now - sentAt);
        if (answeredAt !== null) this.intervals.record(now - answeredAt);
      }
      [sentAt, answeredAt] = [null, now];
    });
    worker.on('error', () => scribe.destroy()).pipe(scribe);
    scribe.on('error', () => worker.destroy()).pipe(worker);
  }
}
