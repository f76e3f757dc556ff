/** An application with an embedded node and an inline state machine, under `node --watch` and bundled by esbuild. */
import assert from 'node:assert/strict';
import { mkdirSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { build } from 'esbuild';
import { freePorts } from '../../src/net/free-ports.ts';
import { missing, runCommand } from '../../src/tools/cluster/command.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { Application } from '../harness/application.ts';
import { ROOT } from '../harness/root.ts';
import { writeTree } from '../harness/temporary.ts';
import { budget } from '../harness/tier.ts';

/** It answers with its label, the result of its very first call, a refusal, and the hash of the code that runs. */
const sourceOf = ([http, own]: readonly number[], label: string, factor: number, schemas = 'valibot'): string => `
  import { createServer } from 'node:http';
  import { startNode } from 'scriptorium';
  import { defineMachine, isRefusal, Refusal } from 'scriptorium/machine';
  import * as z from '${schemas}';
  console.log('${label} starts');
  const machine = defineMachine({
    name: 'counter',
    state: () => ({ count: 0 }),
    commands: (command) => ({
      add: command(z.number(), (state, amount) => {
        if (amount < 0) throw new Refusal('NEGATIVE');
        return (state.count += ${factor} * amount);
      }),
    }),
  });
  startNode({ directory: 'data', address: '127.0.0.1:${own}', machine }).then(async (node) => {
    const count = await node.commands.add(z.parse(z.literal(1), 1), { deadlineMillis: 60_000 });
    const refused = await node.commands.add(-1).catch((error) => isRefusal(error) && error.code);
    const { code } = (await node.status()).worker;
    createServer((_, response) => response.end(['${label}', count, refused, code].join(' '))).listen(${http});
  });`;

const LIBRARIES = ['node_modules/zod', 'node_modules/valibot'];

function project(source: string): string {
  const folder = writeTree({ 'app.mjs': source });
  mkdirSync(join(folder, 'node_modules'));
  symlinkSync(ROOT, join(folder, 'node_modules/scriptorium'));
  for (const name of LIBRARIES) symlinkSync(join(ROOT, name), join(folder, name));
  return folder;
}

/** Leaves only the bundle and this package. */
async function bundle(folder: string, format: 'cjs' | 'esm', minify = false, external: string[] = []): Promise<string> {
  const outfile = join(folder, format === 'cjs' ? 'out/bundle.cjs' : 'out/bundle.mjs');
  const entryPoints = [join(folder, 'app.mjs')];
  await build({ entryPoints, outfile, format, minify, external, bundle: true, platform: 'node', logLevel: 'error' });
  for (const name of ['app.mjs', ...LIBRARIES]) rmSync(join(folder, name));
  return outfile;
}

for (const node of budget(['node24'], ['node', 'node24', 'node26']))
  test(`${node} --watch keeps the state, and deploys only an edited machine`, {
    skip: missing(node),
  }, async (context) => {
    const ports = await freePorts(2);
    const folder = project(sourceOf(ports, 'first', 1));
    const application = new Application(context, folder, ports[0]!, [node, '--watch', 'app.mjs']).start();
    const edit = (label: string, factor: number): Promise<string> => {
      writeTree({ 'app.mjs': sourceOf(ports, label, factor) }, folder);
      return until(label, () => application.answer().then((text) => (text.startsWith(label) ? text : undefined)));
    };
    const hash = /^first 1 NEGATIVE (\w{32})$/.exec(await application.answer())?.[1];
    assert.equal(await edit('second', 1), `second 2 NEGATIVE ${hash}`);
    assert.match(await edit('third', 10), /^third 12 /);
    assert.equal(application.output.match(/first starts/g)?.length, 1, application.output);
  });

const BUILDS = (['cjs', 'esm'] as const).flatMap((format) =>
  [true, false].flatMap((minify) => [[], ['scriptorium']].map((external) => ({ format, minify, external }))),
);
for (const { format, minify, external } of budget([BUILDS[0]!, BUILDS.at(-1)!], BUILDS))
  test(`a bundle runs a node: ${JSON.stringify({ format, minify, external })}`, async (context) => {
    const ports = await freePorts(2);
    const folder = project(sourceOf(ports, 'bundle', 1, external.length > 0 ? 'zod' : budget('valibot', 'zod')));
    const command = [process.execPath, await bundle(folder, format, minify, external)];
    const application = new Application(context, folder, ports[0]!, command).start();
    assert.match(await application.answer(), /^bundle 1 NEGATIVE /);
    assert.equal(application.output.match(/bundle starts/g)?.length, 1);
  });

test('a bundle finds named logs in the installed package, and says if that is missing or of another version', async () => {
  const folder = project(`
    import { startNode } from 'scriptorium';
    import { NAMED_LOGS, NamedLogs } from 'scriptorium/logs';
    startNode({ directory: process.argv[2], machine: NAMED_LOGS }).then(async (node) => {
      await node.ready();
      console.log(await new NamedLogs(node).log('a').append(new Uint8Array(1)));
      await node.stop();
    }, (error) => console.log(error.code, error.message));`);
  const file = await bundle(folder, 'cjs');
  const said = async () => (await runCommand(process.execPath, file, join(folder, 'data'))).stdout;
  assert.equal(await said(), '1\n');
  rmSync(join(folder, 'node_modules/scriptorium'));
  assert.match(await said(), /^NOT_BUILT .* none is installed beside .*; install version/);
  writeTree({ 'node_modules/scriptorium/package.json': '{ "version": "0.0.1" }' }, folder);
  assert.match(await said(), /^NOT_BUILT .* 0\.0\.1 is installed beside/);
});
