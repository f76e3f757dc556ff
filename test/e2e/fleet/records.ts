/** Tests the default `stress` on a fleet. The variable STRESS_FLAGS adds flags, such as `--seconds 1800`. */
import assert from 'node:assert/strict';
import { cpSync } from 'node:fs';
import { until } from '../../../src/tools/cluster/until.ts';
import type { Hosts } from './hosts.ts';
import { CLUSTER, Operator } from './operator.ts';

/** The workers' command lines and scripts, and the names of the files that a run could leave. */
const SET_UP = `cd /mnt/nvme/scriptorium-*; cat run/w?.sh; ps -o args= -p $(sh run/w?.sh pid); ls run; ls undo || true`;

export async function records(hosts: Hosts): Promise<void> {
  const { STRESS_FLAGS = '', KEEP_PAGES } = process.env;
  const operator = new Operator(hosts);
  const onHosts = (script: string) => Promise.all(hosts.all.map((host) => hosts.run(host, script)));
  await operator.fleetUp();
  const before = await onHosts(SET_UP);
  await operator.run(`stress ${CLUSTER} --out-dir stress ${STRESS_FLAGS}`.trim()).finally(() => {
    if (KEEP_PAGES) cpSync(operator.path('stress'), KEEP_PAGES, { recursive: true });
  });
  const { figures } = JSON.parse(operator.read('stress/timeline.json'));
  const acknowledged = figures['records: acknowledged'];
  assert.ok(acknowledged > 0 && figures['records: verified on every scribe'] >= acknowledged);
  await operator.run(`status ${CLUSTER}`);
  assert.match(await operator.run(`machines list ${CLUSTER}`), /no named machines/);
  assert.deepEqual(await onHosts(SET_UP), before);
  const blobFolders = 'find /mnt/nvme/scriptorium-*/[abc] -type d -path "*/blobs/[0-9]*"';
  await until(
    "the scribes to delete the run's blobs",
    async () => (await onHosts(blobFolders)).join('') === '' || undefined,
  );
}
