/**
 * Three parts of the fleet test: the options of `fleet up` take effect, `bench` generates its load on the leader's
 * host, and `bench` still writes its report when ssh is disconnected.
 */

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { EXIT } from '../../../src/cli/command.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { sh } from '../../../src/tools/fleet/shell.ts';
import type { Host } from './host.ts';
import type { Hosts } from './hosts.ts';
import { CLUSTER, Operator } from './operator.ts';

const IN_FOLDER = 'cd /mnt/nvme/scriptorium-*';

async function leaderOf(hosts: Hosts, operator: Operator): Promise<Host> {
  return await until('a leader', async () => {
    const { stdout } = await operator.start(`status ${CLUSTER} --json`, false).finished;
    return hosts.all[Number(JSON.parse(stdout || '{}').leader?.slice(1)) - 1];
  });
}

export async function options(hosts: Hosts): Promise<void> {
  const operator = new Operator(hosts);
  const token = (await operator.run('token add --file tokens.json --name shop --write *')).trim();
  for (const name of ['one', 'other']) await operator.run(`archive key ${name}.key`);
  const up = `fleet up --ssh vm1,vm2,vm3 --dir /mnt/nvme --ssh-config ${hosts.sshConfig} --machine scriptorium/logs`;
  for (const wrong of ['--http-port 8443', '--zones x,y', '--archive here']) await operator.run(`${up} ${wrong}`, 2);
  await operator.run(
    `${up} --zones x,y,z --http-port 8443 --http-tokens tokens.json --archive /mnt/nvme/archive --archive-key one.key`,
  );
  for (const other of ['--archive-key other.key', '--zones x,x,x']) await operator.run(`fleet up ${other}`, 2);
  const status = await operator.run(`status ${CLUSTER}`);
  for (const row of [/^b .* y\b/m, /^w3 .* z\b/m]) assert.match(status, row);
  assert.match((await operator.start(`check ${CLUSTER}`).finished).stdout, /^(good|warning)/m);
  const request = JSON.stringify({ method: 'PUT', headers: { authorization: `Bearer ${token}` } });
  const put = `fetch('https://10.0.0.2:8443/v1/stream/orders', ${request}).then((it) => console.log(it.status))`;
  assert.equal(
    await hosts.run(hosts.all[0]!, `${IN_FOLDER}; ${sh`NODE_EXTRA_CA_CERTS=tls/ca.crt package/node -e ${put}`}`),
    '201\n',
  );
  const leader = await leaderOf(hosts, operator);
  await until(
    'an archive',
    async () => (await hosts.run(leader, 'find /mnt/nvme/archive -type f || true')) || undefined,
  );
}

export async function movedLead(hosts: Hosts): Promise<void> {
  const operator = new Operator(hosts);
  await operator.fleetUp();
  const stopWorker = (host: Host) => hosts.run(host, `${IN_FOLDER}; sh run/w?.sh stop`);
  await stopWorker(hosts.all[0]!);
  const leader = await leaderOf(hosts, operator);
  const bench = operator.start(`bench ${CLUSTER} --queue-depth 1 --seconds 10 --html bench.html`);
  await until('the load', () => / failed$/m.test(bench.printed.stderr) || undefined);
  await stopWorker(leader);
  const { stdout, stderr } = await bench.finished;
  assert.match(stderr, new RegExp(`the load is made on ${leader.name}, which leads`));
  for (const text of [stdout, operator.read('bench.html')])
    assert.match(text, new RegExp(`on ${leader.name} was not seen to lead all the time`));
}

export async function lostConnection(hosts: Hosts): Promise<void> {
  const operator = new Operator(hosts);
  await operator.fleetUp();
  const bench = operator.start(`bench ${CLUSTER} --sustain 10 --out sustain.json`);
  await until('some seconds of load', () => /^[1-9]\d* s .* failed$/m.test(bench.printed.stderr) || undefined);
  // Kills both the ssh session and its shared master connection, which has changed its process title.
  execFileSync('pkill', ['-f', `^ssh[ :].*${hosts.folder}`]);
  const { code, stdout } = await bench.finished;
  assert.equal(code, EXIT.foundWrong);
  assert.match(stdout, /Stopped early/);
  assert.ok(JSON.parse(operator.read('sustain.json')).answers[0].value > 0);
}
