/** `tune` from end to end, in windows so short that its figures mean nothing. */

import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { reservePortBlock } from '../../src/net/free-ports.ts';
import { ANYBODY, askStatus } from '../../src/net/rpc/status-queries.ts';
import { Cluster } from '../../src/tools/cluster/cluster.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { Overrides } from '../../src/tools/tune/running-subject.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { interrupted, operate, succeed } from './program.ts';

describe('tune', () => {
  const folder = temporaryDirectory();
  const common = ['tune', '--dir', folder, '--allow-buffered'];

  test('prints loads, a choice with its reasons and what to paste, and removes its cluster', async () => {
    const files = ['tune.html', 'tune.json'].map((name) => join(folder, name));
    const where = ['--base-port', String(await reservePortBlock()), '--html', files[0]!, '--out', files[1]!];
    const stdout = await succeed(...common, '--seconds', '3', '--target', 'p99<60s', ...where);
    assert.match(stdout, /^→ +[\d,]+ +[\d,]+ +[\d,]+\/s +[\d.]+ [µm]?s +[\d.]+ [µm]?s$/m);
    assert.match(stdout, /^Best here: [\d,]+ calls? in flight with [\d,]+ commands? each\./m);
    assert.match(stdout, /^[\d,]+ calls? in flight: /m);
    assert.match(stdout, /^[\d,]+ commands? per call: /m);
    assert.match(stdout, /defaults of a worker|before the defaults were compared/);
    assert.match(stdout, /^What limits this load: .*What would help: /m);
    assert.match(stdout, /for a durable write to this disk/);
    assert.match(stdout, /await client\.propose/);
    assert.match(stdout, /^\[worker\]\n(?:# nothing to change|max-batch[a-z-]+ = \d+)$/m);
    const report = JSON.parse(readFileSync(files[1]!, 'utf8'));
    assert.equal(report.schema, 1);
    assert.ok(report.points.some((point: object) => isDeepStrictEqual(point, report.choice.point)));
    assert.ok(report.settings.length > 0);
    assert.match(readFileSync(files[0]!, 'utf8'), /<li>Best here: /);
    assert.deepEqual(readdirSync(folder), ['tune.html', 'tune.json']);
  });

  test('tells what it knows by then if it is told to stop', async () => {
    const file = join(folder, 'tune.json');
    const later = /round 1: (?!1 in flight, 1 per call)/; // the first load is measured by then
    const { code, stdout } = await interrupted(later, ...common, '--seconds', '60', '--journal', '--out', file);
    assert.equal(code, 1);
    assert.match(stdout, /^The measurement ended before everything was tried\./m);
    assert.match(stdout, /^Best here: [\d,]+ calls? in flight with [\d,]+ entr(?:y|ies) each\./m);
    assert.deepEqual(readdirSync(folder), ['tune.html', 'tune.json']);
  });
});

test('on a running cluster, tune renews its changes and takes them back, and prints a settings file', () =>
  Cluster.with({ workers: 1 }, async (cluster) => {
    const [worker, scribe] = [cluster.workers[0]!.address, cluster.scribes[0]!.address];
    const overrideOf = async (address: string) => (await askStatus(address, ANYBODY)).override;
    const overrides = new Overrides({ worker: [worker], scribe: [scribe] }, ANYBODY);
    await overrides.set({ option: 'maxBlockBytes', value: 65_536 });
    let lowest = Number.POSITIVE_INFINITY;
    await until('a renewal', async () => {
      const { leftMillis } = (await overrideOf(scribe))!;
      lowest = Math.min(lowest, leftMillis);
      return leftMillis > lowest ? true : undefined;
    });
    await overrides.set({ option: 'maxBatchesInFlight', value: 2 });
    assert.equal(await overrideOf(scribe), null);
    assert.deepEqual((await overrideOf(worker))?.settings, { maxBatchesInFlight: 2 });
    await overrides.close();
    assert.equal(await overrideOf(worker), null);

    const stdout = await operate(cluster, 'tune', '--seconds', '3');
    assert.match(stdout, /\(leads\) .* same host$/m);
    assert.match(stdout, /^\[worker\]\n.+\n\[scribe\]\n.+$/m);
    assert.deepEqual([await overrideOf(worker), await overrideOf(scribe)], [null, null]);
  }));
