/** Tells how many packets a TCP connection has lost lately. Without this, the losses of last month would hide those of today. */
import type { TcpCounts } from '../socket-handle.ts';

/** What the kernel knows of the quality of a connection. */
export interface TcpStatus {
  /** How long the kernel waits for an answer of the other machine, or of a proxy in between. */
  readonly roundTripMicros: number;
  /** Packets in both directions. */
  readonly packets: number;
  /** How many of `packets` were lost or late. */
  readonly lostPackets: number;
}

interface Totals {
  readonly packets: number;
  readonly lostPackets: number;
}

const totalsOf = ({ sentPackets, receivedPackets, resentPackets, latePackets }: TcpCounts): Totals => ({
  packets: sentPackets + receivedPackets,
  lostPackets: resentPackets + latePackets,
});

const NOTHING: Totals = { packets: 0, lostPackets: 0 };

export class TcpStatistics {
  readonly #read: () => TcpCounts | null;
  #before = NOTHING;
  #latest = NOTHING;

  constructor(read: () => TcpCounts | null) {
    this.#read = read;
  }

  /** Begins a new interval. `status` tells of the present one and of the one before. */
  nextInterval(): void {
    const counts = this.#read();
    this.#before = this.#latest;
    if (counts !== null) this.#latest = totalsOf(counts);
  }

  status(): TcpStatus | null {
    const counts = this.#read();
    if (counts === null) return null;
    const { packets, lostPackets } = totalsOf(counts);
    return {
      roundTripMicros: counts.roundTripMicros,
      packets: packets - this.#before.packets,
      lostPackets: lostPackets - this.#before.lostPackets,
    };
  }
}
