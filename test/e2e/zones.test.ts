/** Tests zones and a spare on real processes with certificates, from the command line and under load. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { freePorts } from '../../src/net/free-ports.ts';
import { scriptorium } from '../../src/tools/cluster/command.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { checkHistory } from '../../src/tools/stress/linearizability/check.ts';
import { Random } from '../../src/tools/stress/random.ts';
import { ClientAccess } from '../../src/tools/stress/store-access.ts';
import { createCluster } from '../harness/cluster.ts';
import { PacedLoad, WRITES_BETWEEN } from './survive.ts';

const ZONES: Readonly<Record<string, string>> = { a: 'x', b: 'y', c: 'z', d: 'z', w1: 'x', w2: 'y' };

test('a spare replaces a dead scribe, and the cluster then survives the loss of the zone that leads', async () => {
  const [port, adminPort] = await freePorts(2);
  const spare = `127.0.0.1:${port}`;
  const cluster = await createCluster({
    tls: true,
    workers: 2,
    workerFlags: ['--leader-zone', 'y', '--spares', spare, '--replace-after-seconds', '5'],
    flagsOf: (id) => ['--zone', ZONES[id] as string],
  });
  const run = (...words: readonly string[]) => scriptorium(...words, '--cluster', cluster.clusterFile);
  await cluster.endAfter(async () => {
    await cluster.certify('scribe', 'd');
    cluster.scribes.push({
      id: 'd',
      address: spare,
      admin: `127.0.0.1:${adminPort}`,
      directory: `${cluster.directory}/d`,
    });
    for (const id of ['a', 'b', 'c']) await cluster.startScribe(id, ['--zone', ZONES[id] as string]);
    await cluster.startScribe('d', ['--zone', 'z', '--cluster', cluster.clusterFile, '--id', 'd']);
    await cluster.startWorker('w1');
    await cluster.leader();
    assert.match((await run('check')).stdout, /all workers are in zone x/);
    await cluster.startWorker('w2');
    await cluster.leader(['w1']);

    const refused = await run('members', 'replace', '--id', 'a', '--non-voter', spare);
    assert.match(refused.stderr, /without zone z \(c, d\), 1 of 3 scribes are left.*--allow-zone-risk/s);
    assert.notEqual(refused.code, 0);
    const status = await until('the spare in status', async () => {
      const { stdout } = await run('status');
      return stdout.includes(`spare d at ${spare} in zone z: ready`) ? stdout : undefined;
    });
    assert.match(status, /^scribe +zone +address.*\na +x /m);

    const tls = await cluster.certify('client', 'app');
    const workers = cluster.workers.map(({ address }) => address);
    using load = new PacedLoad(
      [0, 1].map(() => new ClientAccess(workers, tls)),
      new Random(40),
    );
    load.start();
    await load.moreWrites(WRITES_BETWEEN);
    await cluster.process('c').killHard();
    await until('the spare to vote', async () => {
      const { scribes = [], outgoing } = (await cluster.workerStatus('w2'))?.configuration ?? {};
      return (outgoing === undefined && scribes.some(({ scribeId }) => scribeId === 'd')) || undefined;
    });
    assert.match((await run('status')).stdout, /ago: spare d replaces scribe c/);
    assert.match((await run('check')).stdout, /no spare is ready/);
    await cluster.startScribe('c', ['--zone', 'z']);
    await load.moreWrites(WRITES_BETWEEN);

    await Promise.all(['b', 'w2'].map((id) => cluster.process(id).killHard()));
    await load.moreWrites(WRITES_BETWEEN);
    const { verdict, report } = checkHistory(await load.finish());
    assert.equal(verdict, 'valid', report);

    assert.match((await run('members', 'remove', '--id', 'b')).stderr, /1 of 2 scribes are left/);
    const forced = await run('members', 'remove', '--id', 'b', '--allow-zone-risk');
    assert.equal(forced.code, 0, forced.stderr);
  });
});
