/** Runs `scriptorium tune` as a process. The runs are so short that only the form of the results can be checked. */

import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { isDeepStrictEqual } from 'node:util';
import { withoutTuned, withTuned } from '../../src/cli/options/tuned-settings.ts';
import { machineClient } from '../../src/machine.ts';
import { reservePortBlock } from '../../src/net/free-ports.ts';
import { ANYBODY, askStatus } from '../../src/net/rpc/status-queries.ts';
import { Client } from '../../src/node/client/client.ts';
import { Cluster } from '../../src/tools/cluster/cluster.ts';
import { scriptorium } from '../../src/tools/cluster/command.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { interrupted, succeed } from './program.ts';

describe('tune', () => {
  const folder = temporaryDirectory();
  const common = ['tune', '--dir', folder, '--allow-buffered'];

  test('tune reports its measurements and its choice, and removes its cluster', async () => {
    const files = ['tune.html', 'tune.json'].map((name) => join(folder, name));
    const where = ['--base-port', String(await reservePortBlock()), '--html', files[0]!, '--out', files[1]!];
    const stdout = await succeed(...common, '--seconds', '3', '--target', 'p99<60s', '--details', ...where);
    assert.match(stdout, /^Best load +batch \d+, queue depth [\d,]+/m);
    assert.match(stdout, /^Latency, p99 +[\d.]+ [µm]?s\W+[\d,]+ samples?/m);
    assert.match(stdout, /^\d+ +[\d,]+ +[\d,]+ +[\d.]+ [µm]?s +[\d,]+ +← best$/m);
    assert.match(stdout, /^Settings +(?:Keep|Set|No clear gain)/m);
    assert.doesNotMatch(stdout, /nearer/);
    assert.match(stdout, /await client\.propose/);
    const report = JSON.parse(readFileSync(files[1]!, 'utf8'));
    assert.equal(report.schema, 5);
    assert.deepEqual([report.defaults.maxBatchesInFlight, report.defaults.maxBlockBytes], [32, 1_048_576]);
    assert.ok(report.points.some((point: object) => isDeepStrictEqual(point, report.choice.point)));
    assert.equal(/^Limit /m.test(stdout), report.limit !== null);
    assert.ok(report.settings.length > 0);
    assert.match(readFileSync(files[0]!, 'utf8'), /<li>Queue depth [\d,]+: .*<li>[\d,]+ commands? per call: /s);
    assert.deepEqual(readdirSync(folder), ['tune.html', 'tune.json']);
  });

  test('tune reports the best load so far when it receives SIGINT', async () => {
    const file = join(folder, 'tune.json');
    const { code, stdout } = await interrupted(
      /best|other settings/,
      ...common,
      '--seconds',
      '30',
      '--journal',
      '--details',
      '--out',
      file,
    );
    assert.equal(code, 1);
    assert.match(stdout, /The measurement ended before everything was tried/m);
    assert.match(stdout, /^Best load .* entr(?:y|ies) per call/m);
    assert.deepEqual(readdirSync(folder), ['tune.html', 'tune.json']);
  });
});

const machine = fileURLToPath(new URL('../tools/tune/tickets.js', import.meta.url));

test('tune on a running typed machine changes no setting and prints client code that runs', () =>
  Cluster.with({ scribes: 1, workers: 1, machine }, async (cluster) => {
    const stdout = await succeed(
      'tune',
      '--cluster',
      cluster.clusterFile,
      '--seconds',
      '3',
      '--machine',
      machine,
      '--allow-random-commands',
      '--details',
    );
    assert.doesNotMatch(stdout, /propose|--batch|nearer/);
    for (const { address } of [...cluster.workers, ...cluster.scribes]) {
      const { override, kept } = await askStatus(address, ANYBODY);
      assert.deepEqual([override, kept], [null, {}]);
    }
    const [, imports, body] = /^(import .*?;)\n(.*caller\)\);)/ms.exec(stdout)!;
    const resolved = imports!.replace(/(?<=').*(?=')/, (name) => import.meta.resolve(name));
    const program = `${resolved} export default async (client, next) => { ${body} }`;
    const { default: pasted } = await import(`data:text/javascript,${encodeURIComponent(program)}`);
    const client = await Client.connect({ workers: [cluster.workers[0]!.address] });
    try {
      const sold = async () => Number(await machineClient(client).queries.sold!(undefined as never));
      const before = await sold();
      assert.ok(before > 0, 'the load was made of its commands');
      const work = [1, 0, 2, 3].map((input) => ({ name: 'sell', input }));
      await pasted(client, () => work.shift() ?? null);
      assert.equal(await sold(), before + 6);
    } finally {
      await client.close();
    }
  }));

test('tune refuses --apply without --cluster', async () => {
  assert.match((await scriptorium('tune', '--apply')).stderr, /need --peers or --cluster/);
});

describe('tuned settings in a settings file', () => {
  const mine = '# mine\r\n[worker] # leaders\r\n  size = 1 # why\r\n\r\n[scribe]\r\ndepth = 2\r\n';
  const tuned = withTuned(withTuned(withTuned(mine, 'worker', 'size', 5), 'worker', 'size', 6), 'worker', 'depth', 7);

  test('a tuned setting replaces the earlier value in its own table only', () => {
    assert.deepEqual(tuned.match(/^ *\w+ = \d/gm), ['depth = 7', 'size = 6', 'depth = 2']);
  });

  test("removing the tuned settings restores the user's text", () => {
    assert.equal(withoutTuned(tuned), mine);
  });

  test('removing the tuned settings keeps a line that the user has edited since', () => {
    assert.deepEqual(withoutTuned(tuned.replace(/size = 6.*/, 'size = 9')).match(/^ *size = \d/gm), ['size = 9']);
  });

  test('a tuned setting gets a new table if the file lacks its table', () => {
    assert.equal(withTuned('# mine', 'scribe', 'depth', 1), '# mine\n[scribe]\ndepth = 1 # set by tune --apply\n');
  });

  test('a file that cannot be edited line by line is refused', () => {
    for (const odd of ['worker = { size = 1 }', '[worker]\n"size" = 1', "[worker]\na = '''\nsize = 1\n'''", '[worker'])
      assert.throws(() => withTuned(odd, 'worker', 'size', 5), { code: 'BAD_OPTION' });
  });
});
