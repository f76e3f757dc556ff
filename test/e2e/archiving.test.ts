/** An operator turns an archive on, moves it and turns it off, with real processes and folders. */

import assert from 'node:assert/strict';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { Client } from '../../src/node/client/client.ts';
import { archiveFigures } from '../../src/ops/archive/service/status.ts';
import { runCommand, scriptorium } from '../../src/tools/cluster/command.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { succeed } from '../cli/program.ts';
import { withCluster } from '../harness/cluster.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { NEEDS_REDIS, portOf, roles, withEngine } from './engine/servers.ts';

test('the log decides where the archive is, and nothing is uploaded without its key', async () => {
  const path = temporaryDirectory();
  const at = (name: string): string => join(path, name);
  for (const name of ['key', 'other-key']) await succeed('archive', 'key', at(name));
  const workerFlags = ['--archive', at('first'), '--archive-key', at('key')];
  await withCluster({ scribes: 1, workers: 1, workerFlags }, async (cluster) => {
    const where = ['--cluster', cluster.clusterFile];
    const status = async () => (await cluster.workerStatus('w1'))!;
    await until('the archive is set', async () => archiveFigures(await status())?.progress?.index || undefined);
    assert.match(await succeed('status', ...where), /archive .*first; encrypted; through entry/);

    const mixed = await scriptorium('archive', 'set', at('first'), '--archive-key', at('other-key'), ...where);
    assert.match(mixed.stderr, /a new key needs a new URL/);
    const keyless = await scriptorium('archive', 'set', at('sealed'), '--archive-key', at('other-key'), ...where);
    assert.equal(keyless.code, 5);
    assert.equal(existsSync(at('sealed')), false);
    assert.match((await scriptorium('check', ...where)).stdout, /lacks the key of the archive/);

    writeFileSync(at('file'), '');
    const broken = await scriptorium('archive', 'set', at('file'), '--archive-key', at('key'), ...where);
    assert.match(broken.stdout, /FAILS: .*ENOTDIR/);

    await succeed('snapshot', 'take', '--compact', ...where);
    assert.match(await succeed('archive', 'set', at('second'), '--archive-days', '7', ...where), /encrypted; keeps 7/);
    assert.match((await scriptorium('check', ...where)).stdout, /started with another archive/);

    // A planned stop leaves nothing behind, although no other leader follows.
    await using client = await Client.connect({ workers: [cluster.workers[0]!.address] });
    const { firstIndex } = await client.proposeSyntheticBatch([Buffer.alloc(10)]);
    await cluster.process('w1').stop();
    const verified = await succeed('archive', 'verify', at('second'), '--archive-key', at('key'), '--json');
    assert.ok(JSON.parse(verified).spans.at(-1).last.index >= firstIndex, verified);

    await cluster.startWorker('w1');
    await succeed('archive', 'off', ...where);
    await cluster.process('w1').stop();
    await cluster.startWorker('w1');
    await client.proposeSyntheticBatch([Buffer.alloc(10)]);
    assert.match(await succeed('status', ...where), /archive OFF, although a worker names .*first/);
  });
});

test('a Redis engine is archived, by workers that started without an archive', NEEDS_REDIS, async () => {
  const path = temporaryDirectory();
  await withCluster(withEngine({ scribes: 1 }), async (cluster) => {
    const { leader } = await roles(cluster);
    const write = () => runCommand('redis-cli', '-p', portOf(leader.redis), '-r', '20', 'incr', 'sales');
    await write();
    await succeed('archive', 'set', path, '--cluster', cluster.clusterFile);
    await succeed('snapshot', 'take', '--cluster', cluster.clusterFile);
    await write();
    const { commitIndex } = (await cluster.workerStatus(leader.id))!;
    await until('all is archived', async () => {
      const { index, snapshotIndex } = archiveFigures(await cluster.workerStatus(leader.id))?.progress ?? {};
      return ((index ?? 0) >= commitIndex && snapshotIndex) || undefined;
    });
    const { spans } = JSON.parse(await succeed('archive', 'verify', path, '--json'));
    assert.deepEqual([spans.length, spans[0].first.index, spans[0].last.index >= commitIndex], [1, 1, true]);
  });
});
