/**
 * A cluster that forms itself must not start empty when its archive holds the history of another cluster, unless the
 * operator confirms that. The tests run real servers beside such an archive.
 */
import assert from 'node:assert/strict';
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { freePorts } from '../../src/net/free-ports.ts';
import { whyNotEmptyStart } from '../../src/ops/bootstrap/earlier-clusters.ts';
import { clustersAt } from '../../src/ops/operator/archive/open.ts';
import { createCluster } from '../../src/ops/operator/files/cluster-file.ts';
import { restoreCluster } from '../../src/ops/operator/offline/new-cluster.ts';
import { scriptorium } from '../../src/tools/cluster/command.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { archivedCluster, FORMAT } from '../ops/operator/archive/archived.ts';
import { firstLine, start } from './program.ts';

async function kill(server: ChildProcess): Promise<void> {
  if (server.kill('SIGKILL')) await once(server, 'exit');
}

/** Waits until the server logs `text`. Fails if the server reports first that it is ready, or ends. */
async function untilSays(server: ChildProcess, text: string): Promise<void> {
  for await (const line of createInterface({ input: server.stderr! })) {
    assert.doesNotMatch(line, /worker ready/);
    if (line.includes(text)) return;
  }
  assert.fail('the server has ended');
}

test("a new cluster does not start empty beside another cluster's archive", { timeout: 120_000 }, async (context) => {
  const { url, archive, write, segment, stop } = await archivedCluster(context);
  await segment(await write('precious'));
  await stop();
  const remedy = `--start-empty-beside ${archive.clusterId}`;
  const folder = temporaryDirectory();
  const secret = join(folder, 'secret');
  writeFileSync(secret, 's'.repeat(32));

  await context.test('dev refuses to start and creates no directory', async () => {
    const { code, stderr } = await scriptorium('dev', '--dir', join(folder, 'data'), '--archive', url);
    assert.ok(code === 1 && stderr.includes(remedy), stderr);
    assert.ok(!existsSync(join(folder, 'data')));
  });

  await context.test('a confirmation that names a different cluster does not count', async () => {
    assert.ok((await whyNotEmptyStart(url, ['0'.repeat(32)]))?.endsWith(remedy));
  });

  await context.test('an archive store that fails is not taken for empty', async () => {
    assert.match(`${await whyNotEmptyStart(secret, [])}`, /cannot be checked for an earlier cluster/);
  });

  await context.test('an unused archive store allows an empty start', async () => {
    assert.equal(await whyNotEmptyStart(join(folder, 'unused'), []), null);
  });

  await context.test('a worker with --peers waits for a restore or a confirmation', async (inner) => {
    const [address = '', listen = ''] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
    const serve = (...args: string[]): ChildProcess => {
      const server = start(...args, '--peers', address, '--secret-file', secret);
      inner.after(() => kill(server));
      return server;
    };
    const blank = temporaryDirectory();
    const scribeId = address.replace(':', '-');
    const scribeOn = (volume: string) => serve('scribe', '--dir', volume, '--listen', address);
    const workerWith = (...flags: string[]) => serve('worker', '--listen', listen, '--archive', url, ...flags);
    const formed = scribeOn(blank);
    const worker = workerWith();
    await untilSays(worker, remedy);
    await kill(formed);
    await restoreCluster(folder, createCluster([{ scribeId, address }]), archive, { format: FORMAT });
    const restored = scribeOn(join(folder, scribeId));
    assert.match(await firstLine(worker), /listens/);
    await Promise.all([worker, restored].map(kill));

    scribeOn(blank);
    assert.match(await firstLine(workerWith('--start-empty-beside', (await clustersAt(url)).join())), /listens/);
  });
});
