/** Tests how an operator manages an archive and restores clusters from it, with real processes and folders. */

import assert from 'node:assert/strict';
import { existsSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import type { NamedLog } from '../../src/apps/logs/client/named-log.ts';
import { NamedLogs } from '../../src/apps/logs/client/named-logs.ts';
import { Client } from '../../src/node/client/client.ts';
import { createKeyFile } from '../../src/ops/archive/key-file.ts';
import { archiveStats } from '../../src/ops/archive/service/status.ts';
import { committedCommands } from '../../src/ops/operator/control/committed-commands.ts';
import { Cluster } from '../../src/tools/cluster/cluster.ts';
import { scriptorium } from '../../src/tools/cluster/command.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { operate, runHere, succeedHere } from '../cli/in-process.ts';
import { withCluster } from '../harness/cluster.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { listingOf } from '../ops/archive/listing.ts';
import { damage, filesOf } from '../ops/operator/archive/archived.ts';
import { takeSnapshotOf } from './operations.ts';
import { archiveOf, commitIndexOf, restoring, SMALL } from './restoring.ts';

test('an operator can turn an archive on, move it and turn it off', async (context) => {
  const path = temporaryDirectory();
  const at = (name: string): string => join(path, name);
  await succeedHere('archive', 'key', at('key'));
  await createKeyFile(at('other-key'));
  const workerFlags = ['--archive', at('first'), '--archive-key', at('key')];
  await withCluster({ scribes: 1, workers: 1, workerFlags }, async (cluster) => {
    const where = ['--cluster', cluster.clusterFile];
    const status = async () => (await cluster.workerStatus('w1'))!;
    await until('the archive is set', async () => archiveStats(await status())?.progress?.index || undefined);
    await context.test('`status` shows the archive that the worker was started with', async () => {
      assert.match(await succeedHere('status', ...where), /archive .*first; encrypted; through entry/);
    });

    await context.test('`bench` refuses a cluster that has an archive', async () => {
      assert.match((await scriptorium('bench', ...where)).stderr, /has an archive.*nothing was written/);
    });

    await context.test('`archive set` refuses a new key for the same URL', async () => {
      const mixed = await runHere('archive', 'set', at('first'), '--archive-key', at('other-key'), ...where);
      assert.match(mixed.stderr, /a new key needs a new URL/);
    });

    await context.test('a worker uploads nothing to an archive whose key it lacks', async () => {
      const keyless = await runHere('archive', 'set', at('sealed'), '--archive-key', at('other-key'), ...where);
      assert.equal(keyless.code, 5);
      assert.equal(existsSync(at('sealed')), false);
      assert.match((await runHere('check', ...where)).stdout, /lacks the key of the archive/);
    });

    await context.test('`archive set` reports a store that cannot be written', async () => {
      writeFileSync(at('file'), '');
      const broken = await runHere('archive', 'set', at('file'), '--archive-key', at('key'), ...where);
      assert.match(broken.stdout, /FAILS: .*ENOTDIR/);
    });

    await context.test("the archive's settings in the log override the worker's flags", async () => {
      await succeedHere('snapshot', 'take', '--compact', ...where);
      assert.match(
        await succeedHere('archive', 'set', at('second'), '--archive-days', '7', ...where),
        /encrypted; keeps 7/,
      );
      assert.match((await runHere('check', ...where)).stdout, /started with another archive/);
      assert.match(
        await succeedHere('archive', 'set', '--archive-tiering', 'on', ...where),
        /second; encrypted; keeps 7 days; tiering/,
      );
      assert.match(await succeedHere('archive', 'set', '--archive-days', '0', ...where), /second; encrypted; tiering/);
    });

    await using client = await Client.connect({ workers: [cluster.workers[0]!.address] });
    await context.test(
      'a leader archives all its entries before a planned stop, even without a successor',
      async () => {
        const { firstIndex } = await client.proposeSyntheticBatch([Buffer.alloc(10)]);
        await cluster.process('w1').stop();
        const verified = await succeedHere('archive', 'verify', at('second'), '--archive-key', at('key'), '--json');
        assert.ok(JSON.parse(verified).spans.at(-1).last.index >= firstIndex, verified);
      },
    );

    await context.test(
      "`archive off` stays in force after a restart, although the worker's flags name an archive",
      async () => {
        await cluster.startWorker('w1');
        await succeedHere('archive', 'off', ...where);
        await cluster.process('w1').stop();
        await cluster.startWorker('w1');
        await client.proposeSyntheticBatch([Buffer.alloc(10)]);
        assert.match(await succeedHere('status', ...where), /archive OFF, although a worker names .*first/);
      },
    );
  });
});

// Each of the following tests restores one kind of state machine with `init --from`, to its state before an unwanted
// command. Real workers write the archives.

async function withClient<T>(cluster: Cluster, use: (client: Client) => Promise<T>): Promise<T> {
  const tls = join(cluster.directory, 'tls');
  const client = await Client.connect({
    clusterId: cluster.clusterId,
    workers: [cluster.workers[0]!.address],
    ...(existsSync(tls) && { tls }),
  });
  return await use(client).finally(() => client.close());
}

test('a cluster with TLS is restored across a code upgrade', async () => {
  const writeTill = (price: number) => (directory: string) => {
    const path = join(directory, 'till.mjs');
    writeFileSync(
      path,
      `export default () => { let owed = 0; const now = () => Buffer.from(String(owed));
        return { apply() { owed += ${price}; return now(); }, read: now, snapshot: () => [now()],
          restore([piece]) { owed = Number(Buffer.from(piece)); } }; };`,
    );
    return path;
  };
  const buy = (cluster: Cluster) => withClient(cluster, (client) => client.propose(Buffer.from('one')));
  let index = 0;
  const url = await archiveOf({ ...SMALL, tls: true, machine: writeTill(1) }, async (cluster) => {
    await buy(cluster);
    await operate(cluster, 'upgrade-code', '--machine', writeTill(10)(cluster.machineDirectory));
    ({ index } = await buy(cluster));
    await buy(cluster);
  });
  // Without snapshots, the first command needs the first code, which only the archive has.
  const folder = join(url, readdirSync(url)[0]!);
  rmSync(join(folder, 'snapshots'), { recursive: true, force: true });
  const cluster = await Cluster.create(
    restoring({ scribes: 3, workers: 1, tls: true, machine: writeTill(10) }, url, index),
  );
  await cluster.endAfter(async () => {
    await cluster.startAll();
    assert.equal(Buffer.from((await buy(cluster)).result).toString(), '21');
    assert.deepEqual(readdirSync(url).length, 1);
  });
  rmSync(join(folder, 'log', readdirSync(join(folder, 'log')).sort()[0]!));
  assert.equal((await runHere('archive', 'verify', url, '--json')).code, 5);
});

test('named logs are restored from archived data blobs', async (context) => {
  const options = { ...SMALL, machine: 'scriptorium/logs' };
  const records = Array.from({ length: 300 }, (_, number) => `${number}`.padEnd(64 * 1024, '.'));
  const withLog = <T>(cluster: Cluster, use: (log: NamedLog) => Promise<T>) =>
    withClient(cluster, (client) => use(new NamedLogs(client).log('orders')));
  let index = 0;
  let firstDataBlob = '';
  const url = await archiveOf(options, (cluster, archive) =>
    withLog(cluster, async (log) => {
      const dataBlobs = async (): Promise<number> => (await listingOf(archive)).dataBlobs.size;
      for (const half of [records.slice(0, 150), records.slice(150)]) {
        const before = await dataBlobs();
        for (const record of half) await log.append(Buffer.from(record));
        await until('a data blob in the archive', async () => (await dataBlobs()) > before || undefined);
        if (before > 0) continue;
        await takeSnapshotOf(cluster);
        await until('the snapshot in the archive', async () => (await listingOf(archive)).snapshots[0]);
      }
      rmSync(filesOf(archive, 'packs')[0]!);
      assert.match(await operate(cluster, 'archive', 'verify', '--repair'), /the archive is whole/);
      firstDataBlob = filesOf(archive, 'packs')[0]!;
      index = await commitIndexOf(cluster);
      await log.delete();
    }),
  );
  await context.test('`--hold` keeps records from expiring until `release`', () =>
    Cluster.with(restoring(options, url, index, '--hold'), (cluster) =>
      withLog(cluster, async (log) => {
        await log.setRetention({ maxAgeMillis: 1 });
        assert.match((await runHere('check', '--cluster', cluster.clusterFile)).stdout, /expiry and timers are held/);
        const read: string[] = [];
        for await (const { bytes } of log.read()) read.push(Buffer.from(bytes).toString());
        assert.ok(read.length === records.length && read.every((record, at) => record === records[at]));
        assert.match(await operate(cluster, 'release'), /^released/);
        await until('retention', async () => (await log.status()).firstIndex > records.length || undefined);

        const where = { clusterId: cluster.clusterId, scribes: [cluster.scribes[0]!.address] };
        await assert.rejects(committedCommands({ ...where, from: index + 2 }).next(), /was restored up to entry/);
        for await (const command of committedCommands({ ...where, from: index + 1 }))
          assert.ok(command.index > 2 ** 31);
      }),
    ),
  );

  await context.test('a restore with a damaged data blob needs a flag, and names the affected log', async () => {
    damage(firstDataBlob);
    const made = ['--dir', temporaryDirectory(), '--scribe', 'a=127.0.0.1:1', '--segment-mebibytes', '16'];
    const init = ['init', ...made, '--from', url, '--until', `${index}`];
    const refused = await scriptorium(...init);
    assert.ok(refused.code !== 0 && refused.stderr.includes('--without-lost-data-blobs'), refused.stderr);
    const { code, stderr } = await scriptorium(...init, '--without-lost-data-blobs');
    assert.equal(code, 0, stderr);
    assert.match(stderr, /log orders has records in lost data blobs, between 1 and \d+/);
  });
});
