/** Tests `tune --apply` on distant hosts whose workers send one small batch at a time, so a better setting exists. */
import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Hosts } from './hosts.ts';
import { CLUSTER, Operator } from './operator.ts';

const MINE = '# mine\n[worker]\nmax-batch-bytes = 4096\nmax-batches-in-flight = 1 # careful\n';

export async function tuned(hosts: Hosts): Promise<void> {
  const operator = new Operator(hosts);
  const home = join(hosts.folder, 'operator', 'fleet');
  const assertInForce = async (wanted: object): Promise<void> => {
    const { workers } = JSON.parse((await operator.start(`status ${CLUSTER} --json`, false).finished).stdout);
    assert.equal(workers.length, hosts.all.length);
    for (const { settings } of workers) assert.deepEqual(settings, wanted);
  };
  mkdirSync(home);
  writeFileSync(join(home, 'settings.toml'), MINE);
  await operator.fleetUp();

  const apply = `tune ${CLUSTER} --apply --seconds 40 --block-size 64`;
  writeFileSync(join(home, 'settings.toml'), `${MINE}snapshot-log-mib = 64\n`);
  assert.match((await operator.start(apply).finished).stderr, /run `fleet upgrade`.*Nothing was measured/);
  writeFileSync(join(home, 'settings.toml'), MINE);
  assert.match(await operator.run(`${apply} --out tune.json`), /^Settings +Applied --.*outlasts\s+restarts/ms);
  const { option, value } = JSON.parse(operator.read('tune.json')).abRun.setting;
  assert.match(await operator.run('fleet upgrade'), /already/);
  const releases = await hosts.run(hosts.all[0]!, 'ls /mnt/nvme/*/releases');
  assert.equal(releases.trim().split('\n').length, 2, 'the release from which the servers were started is still there');
  await hosts.run(hosts.all[0]!, 'sh /mnt/nvme/*/run/w1.sh stop');
  await operator.run('fleet up');
  const configured = { maxBatchBytes: 4096, maxBatchesInFlight: 1 };
  await assertInForce({ ...configured, [option]: value });

  await operator.run(`tune ${CLUSTER} --undo`);
  assert.equal(operator.read('fleet/settings.toml'), MINE);
  await assertInForce(configured);
}
