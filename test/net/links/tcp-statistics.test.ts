/** Tests how `TcpStatistics` counts lost packets, with made-up counters of the kernel. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TcpStatistics } from '../../../src/net/links/tcp-statistics.ts';
import type { TcpCounts } from '../../../src/net/socket-handle.ts';

test('TCP statistics cover only the last two intervals', () => {
  let counts: TcpCounts | null = null;
  const line = new TcpStatistics(() => counts);
  assert.equal(line.status(), null);
  const lost = (resentPackets: number, latePackets: number, packets: number): void => {
    counts = { roundTripMicros: 300, sentPackets: packets, receivedPackets: packets, resentPackets, latePackets };
  };
  lost(3, 2, 100);
  assert.deepEqual(line.status(), { roundTripMicros: 300, packets: 200, lostPackets: 5 });
  line.nextInterval();
  lost(4, 2, 150);
  assert.deepEqual(line.status(), { roundTripMicros: 300, packets: 300, lostPackets: 6 });
  line.nextInterval();
  assert.deepEqual(line.status(), { roundTripMicros: 300, packets: 100, lostPackets: 1 });
  line.nextInterval();
  assert.deepEqual(line.status(), { roundTripMicros: 300, packets: 0, lostPackets: 0 });
});
