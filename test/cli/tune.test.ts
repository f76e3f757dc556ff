/** Runs `scriptorium tune` as a process. The runs are so short that only the form of the results can be checked. */

import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { CallWindow } from '../../src/index.ts';
import { machineClient } from '../../src/machine.ts';
import { reservePortBlock } from '../../src/net/free-ports.ts';
import { Client } from '../../src/node/client/client.ts';
import { Cluster } from '../../src/tools/cluster/cluster.ts';
import { scriptorium } from '../../src/tools/cluster/command.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { interrupted } from './program.ts';

const folder = temporaryDirectory();
const common = ['tune', '--dir', folder, '--allow-buffered'];

/** Runs `tune`, and checks that its exit code fits its verdict. On a busy host, any verdict may come. */
async function tuned(...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await scriptorium(...args, '--seconds', '3');
  const verdict = { 0: '✓ Confirmed', 5: '✗ Target missed', 7: '? Cannot tell' }[code as number];
  assert.ok(stdout.replaceAll(/ +/g, ' ').includes(`Verdict ${verdict}`), stdout + stderr);
  return stdout;
}

test('tune reports its answer for a replicated log, and removes its cluster', async () => {
  const files = ['tune.html', 'tune.json'].map((name) => join(folder, name));
  const where = ['--base-port', String(await reservePortBlock()), '--html', files[0]!, '--out', files[1]!];
  const stdout = await tuned(...common, '--target', 'p99<60s', '--details', ...where);
  assert.match(stdout, /^(?:Best|Nearest) load +batch \d+, queue depth [\d,]+/m);
  assert.match(stdout, /^await window\.forEach\(source, .*log\.append/m);
  assert.equal(JSON.parse(readFileSync(files[1]!, 'utf8')).schema, 6);
  assert.match(readFileSync(files[0]!, 'utf8'), /new CallWindow\(\d+\)/);
  assert.deepEqual(readdirSync(folder), ['tune.html', 'tune.json']);
});

test('tune reports the best load so far when it receives SIGINT', async () => {
  const args = ['--seconds', '30', '--journal', '--out', join(folder, 'tune.json')];
  // Without a terminal, lines of progress are rare and may skip any step. So take the first line from the tenth second on.
  const { code, stdout } = await interrupted(/^\d{2,}\/\d+ s /, ...common, ...args);
  assert.equal(code, 1);
  assert.match(stdout, /ended before its answer was confirmed.*Cannot tell.*Nearest load/s);
  assert.deepEqual(readdirSync(folder), ['tune.html', 'tune.json']);
});

const machine = fileURLToPath(new URL('../tools/tune/tickets.js', import.meta.url));

test('tune on a running typed machine prints code that runs', () =>
  Cluster.with({ scribes: 1, workers: 1, machine }, async (cluster) => {
    const stdout = await tuned(
      'tune',
      '--cluster',
      cluster.clusterFile,
      '--machine',
      machine,
      '--allow-random-commands',
    );
    const [body] = /^const window.*\n.*/m.exec(stdout)!;
    const program = `export default async (CallWindow, node, source) => { ${body} }`;
    const { default: pasted } = await import(`data:text/javascript,${encodeURIComponent(program)}`);
    await using client = await Client.connect({ workers: [cluster.workers[0]!.address] });
    const node = machineClient(client);
    const sold = async () => Number(await node.queries.sold!(undefined as never));
    const before = await sold();
    assert.ok(before > 0, 'the load was made of its commands');
    await pasted(
      CallWindow,
      node,
      [1, 2, 3].map((input) => ({ name: 'sell', input })),
    );
    assert.equal(await sold(), before + 6);
  }));
