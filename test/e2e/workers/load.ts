/** What the measurements in this folder share. */
import { median } from '../../../src/base/median.ts';
import { Client } from '../../../src/client/client.ts';
import { encodeCommand } from '../../../src/kv/store/entry-codec.ts';
import type { Cluster } from '../../../src/tools/cluster/cluster.ts';

export const LONG_DEADLINE = { deadlineMillis: 120_000 };

export const command = (...words: readonly (string | Buffer)[]): Buffer =>
  encodeCommand(words.map((word) => Buffer.from(word)));

export const connect = (cluster: Cluster): Promise<Client> =>
  Client.connect({ workers: cluster.workers.map(({ address }) => address) });

/** Has `count` callers make one call after the other, for as long as `goesOn` says so. */
export async function callers(
  count: number,
  goesOn: () => boolean,
  call: (caller: number) => Promise<unknown>,
): Promise<void> {
  await Promise.all(
    Array.from({ length: count }, async (_, caller) => {
      while (goesOn()) await call(caller);
    }),
  );
}

export const described = (millis: readonly number[]): string =>
  `median ${Math.round(median(millis) ?? 0)} ms (${Math.round(Math.min(...millis))} to ${Math.round(Math.max(...millis))})`;
