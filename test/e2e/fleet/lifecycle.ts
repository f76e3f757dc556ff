/** `fleet` alone, through all that may go wrong. One host is entered as a plain user, and the directory has an awful name. */
import assert from 'node:assert/strict';
import { existsSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { encodeCommand } from '../../../src/apps/kv/format.ts';
import { Client } from '../../../src/node/client/client.ts';
import { sh } from '../../../src/tools/fleet/shell.ts';
import type { Host } from './host.ts';
import type { Hosts } from './hosts.ts';
import { Operator } from './operator.ts';
import { everythingOn } from './traces.ts';

const DIRECTORY = `/mnt/nvme/it's "a" $(disk) %i; *`;
const UP = 'fleet up --config up.toml';

export async function lifecycle(hosts: Hosts): Promise<void> {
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

  console.log('unfit hosts are all named, and nothing is made');
  await hosts.run(vm3, 'chmod +x /usr/local/bin/uname');
  await refused(UP, 4, /plain@vm2: plain may not write/, /vm3: this package has no journal for linux-s390x-glibc/);
  await hosts.run(vm2, sh`chmod 777 ${DIRECTORY}`);
  await refused(UP, 1, /vm2: any user there could swap/);
  await hosts.run(vm2, sh`chmod 755 ${DIRECTORY}`);
  assert.equal(existsSync(local('fleet')), false);
  await hosts.run(vm2, sh`chown plain ${DIRECTORY}`);
  await hosts.run(vm3, 'rm /usr/local/bin/uname');
  const before = await everythingOn(hosts);

  console.log('a firewall is found before the first start, and what was brought is removed');
  const rule =
    'table inet wall { chain in { type filter hook input priority 0; ip saddr 10.0.0.1 tcp dport 7102 drop; }; }';
  await hosts.run(vm3, sh`nft ${rule}`);
  await refused(UP, 4, /vm3: vm1 does not reach 10\.0\.0\.3:7102/, /nothing is left on the hosts/);
  await hosts.run(vm3, 'nft delete table inet wall');
  assert.deepEqual(await everythingOn(hosts), before);

  console.log('a killed `up` is continued, and one more changes nothing');
  const first = operator.start(UP);
  while (!existsSync(local('fleet/cluster.json')) && !first.isOver) await pause(20);
  await first.kill();
  const oldCopy = operator.read('fleet/fleet.json');
  await operator.run(UP);
  const started = await processes();
  await operator.run(UP);
  assert.equal(await processes(), started);
  const client = await Client.connect({ workers: ['10.0.0.1:7102'], tls: local('fleet/tls') });
  await client.propose(encodeCommand(['SET', 'precious', '1'].map((word) => Buffer.from(word))));
  await client.close();

  console.log('an old copy of fleet.json neither formats nor removes');
  const newest = operator.read('fleet/fleet.json');
  writeFileSync(local('fleet/fleet.json'), oldCopy);
  await refused(UP, 3, /its scribe has run/);
  await refused('fleet down', 4, /needs --yes/);
  writeFileSync(local('fleet/fleet.json'), newest);

  console.log('a scribe that has lost its disk is not formatted again, but replaced');
  await hosts.run(vm1, sh`rm -r ${DIRECTORY}/scriptorium-*`);
  await refused(UP, 3, /vm1: scribe a has no journal/);
  await operator.run('fleet up --replace vm1');

  console.log('an upgrade stops at a server that does not start, and goes back there');
  writeFileSync(local('fleet/settings.toml'), '[scribe]\nheartbeat = 1\n');
  await refused('fleet upgrade', 2, /heartbeat/, /No server was restarted/);
  writeFileSync(local('fleet/settings.toml'), '[scribe]\nadmin = "0.0.0.0:7101"\n');
  await refused('fleet upgrade', 4, /vm1: scribe a does not run.*PORT_IN_USE.*again/);
  writeFileSync(local('fleet/settings.toml'), '[worker]\nmax-batch-bytes = 65536\n');
  await hosts.run(vm2, `pkill -9 -f '[ ]scribe .*--dir'`); // one that does not run is upgraded too
  assert.match(await operator.run('fleet upgrade'), /upgraded 6 servers/);
  assert.equal((await hosts.run(vm2, sh`ls ${DIRECTORY}/scriptorium-*/releases`)).trim().split('\n').length, 1);
  assert.match(await operator.run('fleet logs --id b --lines 100'), /scribe ready/);

  console.log('`down` asks before it destroys data, undoes faults, and leaves what is not its own');
  await refused('fleet down', 3, /"precious".*--yes/);
  await hosts.run(vm3, sh`nft ${rule}; cd ${DIRECTORY}/scriptorium-*; echo nft delete table inet wall > undo/wall.sh`);
  await operator.run('fleet down --yes');
  assert.deepEqual(await everythingOn(hosts), before);
  assert.deepEqual(readdirSync(local('fleet')), ['settings.toml']);
}
