/** Measures a hold with an idempotency key. It uses the public API alone, so that it can also measure another build. */
import { testCluster } from 'scriptorium/testing';
import ledger from './ledger.ts';

const IN_FLIGHT = 512;
const ACCOUNTS = 1000;
const DEADLINE_MILLIS = 60_000;
/** Counts, not seconds: the state grows with each hold, and a faster build must not get a larger one. */
const HOLDS = { warmUp: 20_000, measured: 50_000 };

async function callMany(count: number, call: (position: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  const caller = async (): Promise<void> => {
    while (next < count) await call(next++);
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, caller));
}

/** Microseconds of processor time for one hold: of a client, a scribe and two workers together. */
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
