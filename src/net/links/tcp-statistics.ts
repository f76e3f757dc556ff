/**
 * Reports how many packets a TCP connection has lost recently, for a server's status. The kernel's counters cover the
 * whole life of the connection, so a month of good history would hide today's losses. Time is therefore divided into
 * intervals of a minute, and only the counters' growth since the start of the previous interval is reported.
 */
import type { TcpCounts } from '../socket-handle.ts';

/** What the kernel knows of the quality of a connection. */
export interface TcpStatus {
  /** The smoothed round-trip time to the other machine, or to a TCP proxy in between. */
  readonly roundTripMicros: number;
  /** The number of packets sent and received. */
  readonly packets: number;
  /** How many of `packets` had to be sent again or arrived out of order. */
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
  /** The totals at the start of the previous interval. */
  #before = NOTHING;
  /** The totals at the start of the current interval. */
  #latest = NOTHING;

  constructor(read: () => TcpCounts | null) {
    this.#read = read;
  }

  /** Begins a new interval. The link that owns this object calls this once a minute (peer-link.ts). */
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
