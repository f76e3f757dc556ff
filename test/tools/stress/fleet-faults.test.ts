/**
 * Tests the safeguards that keep injected faults from doing lasting damage to a fleet's hosts, with a local shell in
 * place of ssh. e2e/fleet/fleet.test.ts tests the faults themselves.
 */
import assert from 'node:assert/strict';
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { runCommand } from '../../../src/tools/cluster/command.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import type { Fleet } from '../../../src/tools/fleet/fleet.ts';
import { FOR_REMOVAL, type Host } from '../../../src/tools/fleet/host.ts';
import type { FaultName } from '../../../src/tools/stress/faults.ts';
import { applyUnderLease, UNLESS_REMOVED, withFaultsInjected } from '../../../src/tools/stress/fleet/arming.ts';
import { fill } from '../../../src/tools/stress/fleet/faults.ts';
import { chooseFaults } from '../../../src/tools/stress/fleet/fleet-target.ts';
import { type Inventory, takeInventory } from '../../../src/tools/stress/fleet/inventory.ts';
import { doubtsAboutPath } from '../../../src/tools/stress/fleet/load-path.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';

/** This machine, with a shell in place of ssh. */
const hostAt = (root: string): Host =>
  ({ name: 'here', root, run: (script: string) => runCommand('sh', '-c', script) }) as unknown as Host;

function scratchHost(): Host {
  const scratch = temporaryDirectory();
  return hostAt(scratch);
}

test('a fault injection that fails halfway is undone, and its error names the host', async () => {
  const host = scratchHost();
  const mark = join(host.root, 'mark');
  const injection = { host, apply: `touch ${mark}\necho "it's broken" >&2\nfalse\ntrue`, undo: `rm '${mark}'` };
  await assert.rejects(
    withFaultsInjected('kill', [injection], async () => {}),
    /cannot inject kill on here: it's broken$/,
  );
  assert.deepEqual(readdirSync(host.root, { recursive: true }), ['undo']);
});

test('the watchdog undoes a fault without the controller, which then does not undo it again', async () => {
  const host = scratchHost();
  const log = join(host.root, 'log');
  const injection = { host, apply: `echo applied >>${log}; echo "$undo"`, undo: `echo undone >>${log}` };
  await withFaultsInjected('pause', [injection], async ([printed = '']) => {
    const script = printed.trim();
    const commandOf = (pid: string): Promise<string> =>
      runCommand('cat', `/proc/${pid}/cmdline`).then((it) => it.stdout);
    const { stdout } = await runCommand('pgrep', '--oldest', '--full', script);
    assert.match(await commandOf(stdout.trim()), /left=20/);
    await until(
      'the watchdog to wait',
      async () => (await runCommand('pgrep', '-P', stdout.trim())).stdout || undefined,
    );
    process.kill(Number(stdout), 'SIGTERM');
    await until('the undo', () => (existsSync(script) ? undefined : true));
  });
  assert.equal(readFileSync(log, 'utf8'), 'applied\nundone\n');
});

test('a change under a lease is undone once, when its lease is not renewed', async () => {
  const host = scratchHost();
  const log = join(host.root, 'log');
  const change = { host, apply: `echo applied >>${log}`, undo: `echo undone >>${log}` };
  const undo = await applyUnderLease('workers', [change], () => {}, { seconds: 1, renewalMillis: 3_600_000 });
  await until('the undo', () => readdirSync(join(host.root, 'undo')).length === 0 || undefined);
  await undo();
  assert.equal(readFileSync(log, 'utf8'), 'applied\nundone\n');
});

test('a server that cannot be brought back does not keep its fleet from being removed', async () => {
  const host = scratchHost();
  const injection = { host, apply: 'echo "$undo"', undo: `${UNLESS_REMOVED}\nfalse` };
  await withFaultsInjected('wipe', [injection], async ([printed = '']) => {
    assert.equal((await runCommand('sh', printed.trim())).code, 1);
    assert.equal((await runCommand('sh', printed.trim(), FOR_REMOVAL)).code, 0);
  });
});

test('the inventory of a host', async (context) => {
  const { root: disk } = scratchHost();
  const root = join(disk, 'fleet');
  mkdirSync(root);
  // The scratch directory poses as a disk of its own.
  const stat = `case $* in *%m*) echo ${disk};; *%b*) echo "$4";; *%T*) echo xfs;; *${disk}*) echo 1;; *) echo 2;; esac`;
  const posing = { stat, nft: 'exit 1', sudo: 'exit 1' };
  for (const [name, text] of Object.entries(posing)) writeFileSync(join(root, name), text, { mode: 0o755 });
  const run = (script: string) => runCommand('sh', '-c', `PATH=${root}:$PATH\n${script}`);
  const inventory = () => takeInventory({ root, run } as unknown as Host, { servers: [] } as unknown as Fleet);
  await using _own = await open(join(root, 'journal'), 'w');
  await context.test("ignores the fleet's own open files, and an nft that fails", async () => {
    const alone = await inventory();
    assert.deepEqual([alone.diskObstacle, alone.tools.includes('nft')], [null, false]);
  });
  await context.test('rules out disk faults if another program writes to the disk', async () => {
    await using _others = await open(join(disk, 'a database'), 'w');
    assert.match((await inventory()).diskObstacle ?? '', /another program writes to the same disk .*a database/);
  });
});

test("faults that would damage the root file system or the operator's own machine are refused", async () => {
  const real = await takeInventory(hostAt('/etc'), { servers: [] } as unknown as Fleet);
  const here = { ...real, sudo: '', tools: ['flock', 'setsid', 'fallocate', 'fsfreeze', 'reboot'] };
  const choose = (fault: FaultName) => () =>
    chooseFaults([here], { faults: [fault], allowReboot: true, onLeftOut() {} });
  assert.throws(choose('full-disk'), /here cannot do it, because \/etc is on the file system that holds \//);
  assert.throws(choose('slow-disk'), /is on the file system that holds/);
  assert.throws(choose('power-loss'), /because this command runs on it; no fault was injected/);
  assert.throws(choose('clock'), /only a cluster that this command starts itself/);
});

test('the default faults leave out, with a reason, each fault that a host cannot inject', () => {
  const able: Inventory = {
    host: hostAt('/mnt/nvme'),
    sudo: '',
    tools: ['flock', 'setsid', 'nft', 'tc', 'ip', 'fsfreeze', 'fallocate', 'reboot'],
    mountPoint: '/mnt/nvme',
    diskObstacle: null,
    resolved: new Map(),
    devices: new Map([['eth0', '']]),
    isOwnMachine: false,
  };
  const leftOut = (last: Inventory, allowReboot: boolean): string => {
    const said: string[] = [];
    chooseFaults([able, able, last], {
      faults: [],
      allowReboot,
      onLeftOut: (fault, why) => said.push(`${fault}: ${why}`),
    });
    return said.join('\n');
  };
  assert.equal(leftOut(able, true), '');
  assert.match(leftOut(able, false), /^power-loss: .*--allow-reboot$/);
  assert.match(
    leftOut({ ...able, devices: new Map([['eth0', 'fq']]) }, true),
    /^slow-link: .*a custom qdisc \(fq\).*$/,
  );
  assert.equal(
    leftOut({ ...able, sudo: null }, true).replace(/:.*/g, ''),
    'partition\none-way\nslow-link\nslow-disk\npower-loss',
  );
});

test('the path to a fleet is named as the limit only if it carries less than is wanted', () => {
  const mebibyte = 2 ** 20;
  const doubtOf = (mebibytes: number, roundTripMicros: number, rate: number | null = null): string => {
    const links = [mebibytes, 900].map((it) => ({
      bytesPerSecond: it * mebibyte,
      roundTripMicros,
      isLowerBound: false,
    }));
    const path = { links, fleetBytesPerSecond: 400 * mebibyte, isTunnelled: true };
    return doubtsAboutPath(path, { rate, blockSizes: [mebibyte], queueDepth: 4 }).join();
  };
  assert.match(doubtOf(20, 100), /^The ssh tunnels limit the load to at most 20 MiB.s; .* take 400 MiB.s\. Run stress/);
  assert.match(doubtOf(500, 100_000), /at most 40 MiB.s; .* Raise --queue-depth/);
  assert.match(doubtOf(20, 100, 30), /--rate asks for 30 MiB.s/);
  assert.deepEqual([doubtOf(500, 100), doubtOf(20, 100, 10)], ['', '']);
});

test('a disk is filled in few steps, even if a scribe frees much space when it is nearly full', async () => {
  const host = scratchHost();
  // The shell's own disk is made of two functions. It has 1 MiB free, and gets 1 GiB more once pieces are small.
  const disk = `free=1048576 freed=1073741824 calls=0
    stat() { [ "$3" = %a ] && echo $((free / 4096)) || echo "$free * 1"; }
    fallocate() {
      calls=$((calls + 1))
      [ $2 -gt 8192 ] || { free=$((free + freed)); freed=0; }
      [ $2 -le $free ] && free=$((free - $2))
    }`;
  const { code, stdout, stderr } = await runCommand('sh', '-ec', `${disk}\n${fill({ host }).apply}\necho $calls`);
  assert.equal(code, 0, stderr);
  assert.ok(Number(stdout) < 200, `${stdout} calls of fallocate`);
});
