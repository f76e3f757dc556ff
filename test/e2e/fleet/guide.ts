/** Runs the manual's commands for a fleet. The variable KEEP_PAGES names a folder for their HTML reports. */
import assert from 'node:assert/strict';
import { cpSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { until } from '../../../src/tools/cluster/until.ts';
import { FLEET_FAULTS } from '../../../src/tools/stress/fleet/faults.ts';
import type { StressResult } from '../../../src/tools/stress/run.ts';
import { ROOT } from '../../harness/root.ts';
import { blockOn } from '../../manual/shell/blocks.ts';
import type { Hosts } from './hosts.ts';
import { CLUSTER, Operator } from './operator.ts';
import { everythingOn } from './traces.ts';

const [STEPS = '', OWN_MACHINE = ''] = readFileSync(join(ROOT, 'docs/guides/three-vms.md'), 'utf8').split(
  '## With your own state machine',
);

/** These hosts share a few processors, so `tune` may be unable to tell. */
export const TUNED = /^Verdict +. (Confirmed|Cannot tell)/m;

/** Runs the shell blocks of `text`. Each command must succeed, and the hosts must be unchanged afterwards. */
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
      const whole = [
        command.replace(/'p99<.*?'/, 'p99<1s'),
        ...added.flatMap(([start, flags]) => (command.startsWith(start) ? flags : [])),
      ].join(' ');
      if (!command.startsWith('tune')) await operator.run(whole);
      else assert.match((await operator.start(whole).finished).stdout, TUNED);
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

/** Follows docs/guides/fleet.md from the installation to a restore. */
export async function upkeep(hosts: Hosts): Promise<void> {
  const operator = new Operator(hosts);
  const commandsOf = (block: string): string[] => block.match(/(?<=^scriptorium ).*?(?= *(?:#|$))/gm) ?? [];
  const run = (block: string, ...flags: string[]) => operator.run([...commandsOf(block), ...flags].join(' '));
  const sshConfig = `--ssh-config ${hosts.sshConfig}`;
  await run(blockOn('guides/fleet', '--ssh'), sshConfig);

  const [status, logs, up] = commandsOf(blockOn('guides/fleet', 'fleet logs'));
  await operator.run(status!);
  const following = operator.start(logs!, false);
  await until('a line of a log', () => following.printed.stdout || undefined);
  await following.kill();
  await operator.run(up!);

  writeFileSync(operator.path('fleet/settings.toml'), '[worker]\nmax-batch-bytes = 262144\n');
  assert.match(await run(blockOn('guides/fleet', 'fleet upgrade')), /upgraded 6 servers/);
  await hosts.run(hosts.all[1]!, 'pkill -9 -f "[s]criptorium-"; rm -r /mnt/nvme/scrip*');
  assert.match(await run(blockOn('guides/fleet', '--replace')), /the cluster is healthy/);

  // These hosts share no folder for an archive, so each gets an export, which has no key.
  await operator.run(`snapshot take ${CLUSTER}`);
  const exporting =
    'cd /mnt/nvme/scriptorium-* && ./scriptorium snapshot export --cluster cluster.json --out ../export';
  for (const host of hosts.all) await hosts.run(host, exporting);
  await operator.run('fleet down --yes');
  await run(blockOn('guides/fleet', '--from').replace(/"\$ARCHIVE_URL".*/, '/mnt/nvme/export'), sshConfig);

  await run(blockOn('guides/stress', '--cluster'), '--faults kill');
}
