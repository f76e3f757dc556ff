/**
 * Shifts the wall clocks of all servers in a stress run, and checks that the timestamps of new log entries follow.
 * The shift is stored in a file that each server reads through ../cluster/clock-jump.ts.
 */
import { renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { committedCommands } from '../../ops/operator/control/committed-commands.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { until } from '../cluster/until.ts';
import { WrongAnswer } from './answers.ts';

const TOLERANCE_MILLIS = 5000;

export class Clocks {
  /** The Node.js flags that make a server use the shifted clock. */
  readonly nodeFlags: readonly string[];
  readonly #file: string;
  #aheadMillis = 0;

  constructor(directory: string) {
    this.#file = join(directory, 'clock');
    const query = new URLSearchParams({ shared: this.#file });
    this.nodeFlags = ['--import', `${new URL('../cluster/clock-jump.js', import.meta.url)}?${query}`];
    this.step(0);
  }

  /** Moves all clocks forward by `millis`, permanently. */
  step(millis: number): void {
    this.#aheadMillis += millis;
    writeFileSync(`${this.#file}.new`, String(this.#aheadMillis));
    renameSync(`${this.#file}.new`, this.#file);
  }

  /**
   * Waits until the timestamps of new entries have caught up with the shifted clock. Rejects with WrongAnswer if a
   * timestamp is too far ahead. faults.ts sets one server's clock ahead, to test that timestamps do not follow.
   */
  async awaitLog(cluster: Cluster): Promise<void> {
    await until("the log's time to follow the clocks", async () => {
      const before = Date.now() + this.#aheadMillis;
      const logged = await nextTimestamp(cluster);
      const ahead = logged - Date.now() - this.#aheadMillis;
      if (ahead > TOLERANCE_MILLIS) throw new WrongAnswer(`the log's time is ${ahead} ms ahead of most clocks`);
      return logged >= before - TOLERANCE_MILLIS || undefined;
    });
  }
}

/** Returns the timestamp of the next command that is committed, or 0 if no command is committed soon. */
async function nextTimestamp(cluster: Cluster): Promise<number> {
  const status = await cluster.workerStatus((await cluster.leader()).id);
  if (status === undefined) return 0;
  const signal = AbortSignal.timeout(TOLERANCE_MILLIS);
  const scribes = cluster.scribes.map(({ address }) => address);
  const options = { clusterId: cluster.clusterId, scribes, from: status.commitIndex + 1, live: true, signal };
  for await (const command of committedCommands({ ...options, shardNumber: cluster.shard, tls: cluster.tls }))
    return command.timestampMillis;
  return 0;
}
