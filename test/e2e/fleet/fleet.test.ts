/**
 * Tests `fleet`, `bench`, `tune` and `stress` over ssh. Each part gets three fresh hosts, which are made of Linux
 * namespaces. A part takes minutes, so a commit runs one of them.
 */

import assert from 'node:assert/strict';
import { cpSync, existsSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { encodeCommand } from '../../../src/apps/kv/format.ts';
import { EXIT } from '../../../src/cli/command.ts';
import { Client } from '../../../src/node/client/client.ts';
import type { BenchRun } from '../../../src/tools/bench/run.ts';
import { sh } from '../../../src/tools/fleet/shell.ts';
import { noLoopDisks } from '../../harness/loop-disk.ts';
import { missing } from '../../harness/missing.ts';
import { ROOT } from '../../harness/root.ts';
import { rotation } from '../../harness/rotation.ts';
import { applyPatches } from '../../sim/mutants/patched-core.ts';
import { SERVER_MUTANTS } from '../../tools/stress/mutants.ts';
import { NEEDS_NAMESPACES } from '../hosts/network.ts';
import { guide, guideWithMachine, TUNED, upkeep } from './guide.ts';
import type { Host } from './host.ts';
import { Hosts, type HostsOptions } from './hosts.ts';
import { CLUSTER, Operator, secondsSince } from './operator.ts';
import { lostConnection, movedLead, options } from './options.ts';
import { records } from './records.ts';
import { isolate } from './shell.ts';
import { activityOn, everythingOn } from './traces.ts';

// The commands of `fleet` under many faults. One host is entered as an unprivileged user, and the directory's name is
// full of shell metacharacters.

const DIRECTORY = `/mnt/nvme/it's "a" $(disk) %i; *`;
const UP = 'fleet up --config up.toml';

async function lifecycle(hosts: Hosts): Promise<void> {
  const [vm1, vm2, vm3] = hosts.all as [Host, Host, Host];
  const operator = new Operator(hosts);
  const local = (name: string): string => join(hosts.folder, 'operator', name);
  const refused = async (command: string, code: number, ...reasons: readonly RegExp[]): Promise<void> => {
    const finished = await operator.start(command).finished;
    assert.equal(finished.code, code);
    for (const reason of reasons) assert.match(finished.stderr, reason);
  };
  const processes = async (): Promise<string> => (await operator.run('fleet status')).split('\ncluster ')[0]!;

  const settings = { ssh: 'vm1,plain@vm2,vm3', dir: DIRECTORY, 'ssh-config': hosts.sshConfig };
  const lines = Object.entries(settings).map(([key, value]) => `${key} = ${JSON.stringify(value)}`);
  writeFileSync(local('up.toml'), ['[fleet-up]', ...lines].join('\n'));
  for (const host of hosts.all) await hosts.run(host, sh`mkdir ${DIRECTORY}; echo mine > ${DIRECTORY}/file`);
  await hosts.run(vm2, "useradd --password '*' --home-dir / plain");
  await hosts.run(
    vm3,
    sh`printf %s ${'#!/bin/sh\n/bin/uname "$@" | sed "s/x86_64\\|aarch64/s390x/"'} > /usr/local/bin/uname`,
  );

  console.log('`up` names all unusable hosts, and creates nothing');
  await hosts.run(vm3, 'chmod +x /usr/local/bin/uname');
  await refused(UP, 4, /plain@vm2: plain may not write/, /vm3: this package has no journal for linux-s390x-glibc/);
  await hosts.run(vm2, sh`chmod 777 ${DIRECTORY}`);
  await refused(UP, 1, /vm2: another user of the host could replace/);
  await hosts.run(vm2, sh`chmod 755 ${DIRECTORY}`);
  assert.equal(existsSync(local('fleet')), false);
  await hosts.run(vm2, sh`chown plain ${DIRECTORY}`);
  await hosts.run(vm3, 'rm /usr/local/bin/uname');
  const before = await everythingOn(hosts);

  console.log('`up` detects a firewall before the first start, and removes what it has uploaded');
  const rule =
    'table inet wall { chain in { type filter hook input priority 0; ip saddr 10.0.0.1 tcp dport 7102 drop; }; }';
  await hosts.run(vm3, sh`nft ${rule}`);
  await refused(UP, 4, /vm3: vm1 does not reach 10\.0\.0\.3:7102/, /nothing is left on the hosts/);
  await hosts.run(vm3, 'nft delete table inet wall');
  assert.deepEqual(await everythingOn(hosts), before);

  console.log('`up` continues after it was killed, and a repeated `up` changes nothing');
  const first = operator.start(UP);
  while (!existsSync(local('fleet/ca')) && !first.isOver) await pause(20);
  await first.kill();
  const oldCopy = operator.read('fleet/fleet.json');
  await operator.run(UP);
  const started = await processes();
  await operator.run(UP);
  assert.equal(await processes(), started);
  const client = await Client.connect({ workers: ['10.0.0.1:7102'], tls: local('fleet/tls') });
  await client.propose(encodeCommand(['SET', 'precious', '1'].map((word) => Buffer.from(word))));
  await client.close();

  console.log('with an outdated fleet.json, `up` formats nothing and `down` removes nothing');
  const newest = operator.read('fleet/fleet.json');
  writeFileSync(local('fleet/fleet.json'), oldCopy);
  await refused(UP, 3, /its scribe has run/);
  await refused('fleet down', 4, /needs --yes/);
  writeFileSync(local('fleet/fleet.json'), newest);

  console.log('a scribe that has lost its disk is not formatted again, but replaced');
  await hosts.run(vm1, sh`rm -r ${DIRECTORY}/scriptorium-*`);
  await refused(UP, 3, /vm1: scribe a has no journal/);
  await operator.run('fleet up --replace vm1');

  console.log('`upgrade` stops at a server that does not start, and rolls that server back');
  writeFileSync(local('fleet/settings.toml'), '[scribe]\nheartbeat = 1\n');
  await refused('fleet upgrade', 2, /heartbeat/, /No server was restarted/);
  writeFileSync(local('fleet/settings.toml'), '[scribe]\nadmin = "0.0.0.0:7101"\n');
  await refused('fleet upgrade', 4, /vm1: scribe a is not running.*PORT_IN_USE.*was reverted/);
  writeFileSync(local('fleet/settings.toml'), '[worker]\nmax-batch-bytes = 65536\n');
  await hosts.run(vm2, `pkill -9 -f '[ ]scribe .*--dir'`); // a server that is not running must be upgraded too
  assert.match(await operator.run('fleet upgrade'), /upgraded 6 servers/);
  assert.equal((await hosts.run(vm2, sh`ls ${DIRECTORY}/scriptorium-*/releases`)).trim().split('\n').length, 1);
  assert.match(await operator.run('fleet logs --id b --lines 100'), /scribe ready/);
  const explain = sh`cd ${DIRECTORY}/scriptorium-* && ./scriptorium explain NO_LEADER`;
  assert.match(await hosts.run(vm3, explain), /^NO_LEADER\n.*Remedy/s);

  console.log('`down` asks before it destroys data, undoes faults, and leaves what is not its own');
  await refused('fleet down', 3, /"precious".*--yes/);
  await hosts.run(vm3, sh`nft ${rule}; cd ${DIRECTORY}/scriptorium-*; echo nft delete table inet wall > undo/wall.sh`);
  await operator.run('fleet down --yes');
  assert.deepEqual(await everythingOn(hosts), before);
  assert.deepEqual(readdirSync(local('fleet')), ['settings.toml']);
}

// A fleet is lost, and only its archive is left.

async function restored(hosts: Hosts): Promise<void> {
  const operator = new Operator(hosts);
  const local = (name: string): string => join(hosts.folder, 'operator', name);
  const up = `fleet up --ssh vm1,vm2 --dir /mnt/nvme --ssh-config ${hosts.sshConfig}`;
  await operator.run(up);
  const client = await Client.connect({ workers: ['10.0.0.1:7102'], tls: local('fleet/tls') });
  await client.propose(encodeCommand(['SET', 'precious', '1'].map((word) => Buffer.from(word))));
  await client.close();
  await operator.run(`snapshot take ${CLUSTER}`);
  const exporting =
    'cd /mnt/nvme/scriptorium-* && ./scriptorium snapshot export --cluster cluster.json --out ../archive';
  for (const host of hosts.all.slice(0, 2)) await hosts.run(host, exporting);
  writeFileSync(local('fleet/settings.toml'), '[worker]\narchive = "/mnt/nvme/archive"\n');
  await operator.run('fleet down --yes');
  assert.match((await operator.start(up).finished).stderr, /fleet up --from.*--start-empty-beside.*nothing is left/s);
  writeFileSync(local('fleet/settings.toml'), ''); // these hosts share no folder
  await operator.run(`${up} --from /mnt/nvme/archive`);
  assert.match((await operator.start('fleet down').finished).stderr, /"precious"/);
}

// From three fresh hosts to three reports and back, with five commands.

/** The options with which `stress` detects the mutant below. The real package must pass with the same options. */
const POWER_LOSS = '--faults power-loss --allow-reboot';

async function fiveCommands(hosts: Hosts): Promise<void> {
  const before = await everythingOn(hosts);
  const operator = new Operator(hosts);

  await operator.fleetUp();
  await operator.run(
    `bench ${CLUSTER} --queue-depth 1 --seconds 3 --warmup-seconds 1 --out bench.json --html bench.html`,
  );
  // The switch delays each frame by 2 ms in each direction, and a busy host can only add to that.
  const { hardware } = JSON.parse(operator.read('bench.json')) as BenchRun;
  const trips = hardware!.scribes.map(({ link }) => link?.roundTripMicros ?? 0);
  assert.ok(trips.filter((micros) => micros >= 4000).length >= 2, `bench measures the round trips: ${trips}`);
  const page = operator.read('bench.html');
  for (const { name } of hosts.all) assert.ok(page.includes(name), `the report names ${name}`);

  assert.match((await operator.start(`tune ${CLUSTER} --seconds 30`).finished).stdout, TUNED);

  assert.match(await operator.run(`stress ${CLUSTER} ${POWER_LOSS}`), /^valid$/m);

  await operator.run('fleet down');
  assert.deepEqual(await everythingOn(hosts), before);
}

// The controller is killed during a partition by `stress`. The hosts must undo it by themselves.

/** The longest lease, that of the machine for the records, ends after two minutes. Hosts that need this long are stuck. */
const GIVE_UP_SECONDS = 300;
/** Each poll starts several processes, so frequent polls would take the processors from the servers. */
const POLL_MILLIS = 1000;

async function killedController(hosts: Hosts): Promise<void> {
  const operator = new Operator(hosts);
  await operator.fleetUp();
  const poll = async () => ({
    isHealthy: (await operator.start(`status ${CLUSTER}`, false).finished).code === 0,
    activity: (await activityOn(hosts)).sort(),
  });
  const before = await poll();
  assert.ok(before.isHealthy);

  async function killDuring(command: string, isUnderWay: () => Promise<boolean>): Promise<void> {
    const running = operator.start(command);
    while (!(await isUnderWay())) assert.ok(!running.isOver, `\`${command}\` ended before it could be killed`);
    await running.kill();
    const killedAt = performance.now();
    let now = await poll();
    for (; !isDeepStrictEqual(now, before) && secondsSince(killedAt) < GIVE_UP_SECONDS; now = await poll())
      await pause(POLL_MILLIS);
    assert.deepEqual(now, before);
    console.log(`  killed; all was as before after ${secondsSince(killedAt)} s`);
  }

  const isCut = async () => (await activityOn(hosts)).some((line) => line.includes(' drop'));
  await killDuring(`stress ${CLUSTER} --faults partition --seconds 600 --workloads store`, isCut);
  await killDuring(`stress ${CLUSTER} --faults partition --seconds 600`, isCut);
}

// A mutant of the package whose scribes acknowledge before their fsync. `stress` must detect the lost writes.

/** Builds the mutant in `folder`, and returns its main script. `fleet up` uploads the package that it is run from. */
function makePackage(folder: string): string {
  for (const path of ['package.json', 'dist/src']) cpSync(join(ROOT, path), join(folder, path), { recursive: true });
  for (const path of ['node_modules', 'build']) symlinkSync(join(ROOT, path), join(folder, path));
  const { patches } = SERVER_MUTANTS.find(({ name }) => name === 'acknowledge before fsync')!;
  applyPatches(join(folder, 'dist', 'src'), patches);
  return join(folder, 'dist', 'src', 'cli', 'main.js');
}

async function liarIsFound(hosts: Hosts): Promise<void> {
  const operator = new Operator(hosts, makePackage(join(hosts.folder, 'package')));
  await operator.fleetUp();
  assert.match(await operator.run(`stress ${CLUSTER} ${POWER_LOSS}`, EXIT.foundWrong), /^invalid$/m);
}

const PARTS: Readonly<Record<string, HostsOptions & { run(hosts: Hosts): Promise<void> }>> = {
  'the guide for three VMs works': { hasOnlySsh: true, run: guide },
  "the guide for three VMs works with a user's own state machine": { hasOnlySsh: true, run: guideWithMachine },
  'the guide for the upkeep of a fleet works': { run: upkeep },
  'stress verifies its records on every scribe, and leaves nothing behind': { hasOnlySsh: true, run: records },
  'the options of `fleet up` take effect': { hasOnlySsh: true, run: options },
  'bench says when the lead has moved away from its load': { hasOnlySsh: true, run: movedLead },
  'bench writes its report when ssh is disconnected': { hasOnlySsh: true, run: lostConnection },
  'five commands lead from fresh distant hosts to three reports and back': { delayMillis: 2, run: fiveCommands },
  'the commands of `fleet` bear faults and mistakes': { run: lifecycle },
  'a lost fleet is restored from its archive': { run: restored },
  'the hosts undo what a killed stress has changed': { run: killedController },
  'stress finds scribes that acknowledge before their fsync': { hasOnlySsh: true, run: liarIsFound },
};

/** Rejects at Ctrl-C, so that the hosts and their loop devices are still removed. No further part starts then. */
const interrupted = new Promise<never>((_, reject) => {
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => reject(new Error(signal)));
});
interrupted.catch(() => {});

const skip = NEEDS_NAMESPACES.skip || noLoopDisks() || missing('sshd') || missing('nft');
if (!skip) await isolate(import.meta.filename);

for (const [name, part] of rotation.shareOf(Object.entries(PARTS), ([name]) => name))
  test(name, { skip }, async () => {
    await Promise.race([interrupted, Promise.resolve()]);
    const hosts = await Hosts.start(part);
    try {
      await Promise.race([part.run(hosts), interrupted]);
    } catch (error) {
      for (const host of hosts.all) console.log(await hosts.run(host, 'tail -n 15 /mnt/nvme/*/logs/*').catch(String));
      throw error;
    } finally {
      await hosts.end();
    }
  });
