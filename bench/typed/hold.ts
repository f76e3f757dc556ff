/**
 * Measures the ledger's command `hold` with an idempotency key. This file uses only the public API, so that it can also
 * measure another build.
 */
import { testCluster } from 'scriptorium/testing';
import ledger from './ledger.ts';

const IN_FLIGHT = 512;
const ACCOUNTS = 1000;
const DEADLINE_MILLIS = 60_000;
/** The counts are fixed, not the time. Otherwise a faster build would make more holds, and get a larger state. */
const HOLDS = { warmUp: 20_000, measured: 50_000 };

async function callMany(count: number, call: (position: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  const caller = async (): Promise<void> => {
    while (next < count) await call(next++);
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, caller));
}

/** Returns the processor time of one hold in microseconds, summed over a client, a scribe and two workers. */
export async function holdMicros(): Promise<number> {
  await using cluster = await testCluster(ledger);
  const { commands } = cluster.client;
  const hold = (number: number) =>
    commands.hold(
      { id: `hold-${number}`, account: `account-${number % ACCOUNTS}`, cents: 5 },
      { idempotencyKey: `order-${number}`, deadlineMillis: DEADLINE_MILLIS },
    );
  await callMany(ACCOUNTS, (position) => commands.open(`account-${position}`, { deadlineMillis: DEADLINE_MILLIS }));
  await callMany(HOLDS.warmUp, hold);
  const before = process.cpuUsage();
  await callMany(HOLDS.measured, (position) => hold(HOLDS.warmUp + position));
  const { user, system } = process.cpuUsage(before);
  return (user + system) / HOLDS.measured;
}
