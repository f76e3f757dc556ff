/** The controller dies in the middle of a tuning, and of a partition. The hosts must put all back by themselves. */
import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import type { Hosts } from './hosts.ts';
import { CLUSTER, Operator, secondsSince } from './operator.ts';
import { activityOn } from './traces.ts';

const RECOVERY_SECONDS = 60;
/** Each poll starts several processes, which would else take the processors from the servers. */
const POLL_MILLIS = 1000;

interface Settings {
  readonly isHealthy: boolean;
  /** Of each server that answers. */
  readonly inForce: readonly string[];
  readonly overrides: number;
}

async function settingsOf(operator: Operator): Promise<Settings> {
  const { code, stdout } = await operator.start(`status ${CLUSTER} --json`, false).finished;
  const inForce: string[] = [];
  let overrides = 0;
  JSON.parse(stdout || '{}', (key, value) => {
    if (key === 'settings') inForce.push(JSON.stringify(value));
    if (key === 'override' && value !== null) overrides += 1;
    return value;
  });
  return { isHealthy: code === 0, inForce: inForce.sort(), overrides };
}

export async function killedController(hosts: Hosts): Promise<void> {
  const operator = new Operator(hosts);
  await operator.fleetUp();
  const poll = async () => ({ ...(await settingsOf(operator)), activity: (await activityOn(hosts)).sort() });
  const before = await poll();
  assert.ok(before.isHealthy && before.inForce.length === 2 * hosts.all.length, 'status shows all settings');

  async function killDuring(command: string, isUnderWay: () => Promise<boolean>): Promise<void> {
    const running = operator.start(command);
    while (!(await isUnderWay())) assert.ok(!running.isOver, `\`${command}\` ended before it could be killed`);
    await running.kill();
    const killedAt = performance.now();
    let now = await poll();
    for (; !isDeepStrictEqual(now, before) && secondsSince(killedAt) < RECOVERY_SECONDS; now = await poll())
      await pause(POLL_MILLIS);
    assert.deepEqual(now, before);
    console.log(`  killed; all was as before after ${secondsSince(killedAt)} s; the bar is ${RECOVERY_SECONDS} s`);
  }

  await killDuring(`tune ${CLUSTER} --seconds 30`, async () => (await settingsOf(operator)).overrides > 0);
  await killDuring(`stress ${CLUSTER} --faults partition`, async () =>
    (await activityOn(hosts)).some((line) => line.includes(' drop')),
  );
}
