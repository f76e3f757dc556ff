/** Runs the commands of docs/guides/three-vms.md. The variable KEEP_PAGES names a folder for their HTML reports. */
import assert from 'node:assert/strict';
import { cpSync, readFileSync, statSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { FLEET_FAULTS } from '../../../src/tools/stress/fleet/faults.ts';
import type { StressResult } from '../../../src/tools/stress/run.ts';
import { ROOT } from '../../harness/root.ts';
import type { Hosts } from './hosts.ts';
import { Operator } from './operator.ts';
import { everythingOn } from './traces.ts';

const [STEPS = '', OWN_MACHINE = ''] = readFileSync(join(ROOT, 'docs/guides/three-vms.md'), 'utf8').split(
  '## With your own state machine',
);

/** Runs the shell blocks of `text`. Each command must exit with 0, and the hosts must be unchanged afterwards. */
async function follow(text: string, hosts: Hosts, operator: Operator): Promise<void> {
  const added = Object.entries({
    'fleet up': `--ssh-config ${hosts.sshConfig}`,
    // These hosts share a few processors, and a search that finds no rate within its p99 fails.
    'bench --': '--seconds 12 --p99 1s',
    tune: '--seconds 12',
  });
  const lines = [...text.matchAll(/^```sh\n(.*?)\n```/gms)].flatMap(([, block]) => block!.split('\n'));
  assert.match(lines.join(), /fleet up.*bench.*stress.*fleet down/);
  const before = await everythingOn(hosts);
  try {
    for (const line of lines) {
      const command = /^scriptorium (.*)/.exec(line)?.[1] ?? assert.fail(`cannot run ${line}`);
      await operator.run(
        [command, ...added.flatMap(([start, flags]) => (command.startsWith(start) ? flags : []))].join(' '),
      );
    }
  } finally {
    const filter = (path: string): boolean =>
      path.endsWith('.html') || (statSync(path).isDirectory() && !path.endsWith('/fleet'));
    if (process.env.KEEP_PAGES) cpSync(operator.path('.'), process.env.KEEP_PAGES, { recursive: true, filter });
  }
  assert.deepEqual(await everythingOn(hosts), before);
}

export async function guide(hosts: Hosts): Promise<void> {
  const operator = new Operator(hosts);
  await follow(STEPS, hosts, operator);
  for (const { name } of hosts.all) assert.ok(operator.read('bench.html').includes(name), `the report names ${name}`);
  const { faults, gaps, memory, noise } = JSON.parse(operator.read('stress/timeline.json')) as StressResult;
  assert.deepEqual(new Set(faults.map(({ name }) => name)), new Set(Object.keys(FLEET_FAULTS)));
  const { endSeconds } = faults.find(({ name }) => name === 'power-loss')!;
  assert.ok(
    gaps.some(({ from, to }) => from < endSeconds && to > endSeconds),
    'a gap lasts until the servers serve',
  );
  assert.ok(memory.some(({ scribeBytes }) => scribeBytes !== null) && noise.length > 0);
}

export async function guideWithMachine(hosts: Hosts): Promise<void> {
  const operator = new Operator(hosts);
  cpSync(join(ROOT, 'examples/ledger'), operator.path('.'), { recursive: true });
  symlinkSync(join(ROOT, 'node_modules'), join(hosts.folder, 'node_modules'));
  await follow(OWN_MACHINE, hosts, operator);
}
