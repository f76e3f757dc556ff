/** Runs an application with an embedded node under `node --watch`, and as a bundle made by esbuild. */
import assert from 'node:assert/strict';
import { mkdirSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { build } from 'esbuild';
import { buildMachine } from '../../src/index.ts';
import { freePorts } from '../../src/net/free-ports.ts';
import { runCommand } from '../../src/tools/cluster/command.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { Application } from '../harness/application.ts';
import { missing } from '../harness/missing.ts';
import { ROOT } from '../harness/root.ts';
import { rotation } from '../harness/rotation.ts';
import { writeTree } from '../harness/temporary.ts';

/** Returns a program that serves its label, the result of its one command, and the hash of the running code. */
const watchedApplication = ([http, own]: readonly number[], label: string): string => `
  import { createServer } from 'node:http';
  import { startNode } from 'scriptorium';
  import machine from './counter.mjs';
  console.log('${label} starts');
  const node = await startNode({ directory: 'data', address: '127.0.0.1:${own}', machine });
  const count = await node.commands.add(undefined, { deadlineMillis: 60_000 });
  const { code } = (await node.status()).worker;
  createServer((_, response) => response.end(['${label}', count, code].join(' '))).listen(${http});`;

const watchedMachine = (step: number): string => `
  import { defineMachine } from 'scriptorium/machine';
  export default defineMachine({
    name: 'counter',
    state: () => ({ count: 0 }),
    commands: (command) => ({ add: command((state) => (state.count += ${step})) }),
  });`;

const bundledMachine = (schemas: string): string => `
  import { defineMachine, Refusal } from 'scriptorium/machine';
  import * as z from '${schemas}';
  export default defineMachine({
    name: 'counter',
    state: () => ({ count: 0 }),
    commands: (command) => ({
      add: command(z.number(), (state, amount) => {
        if (amount < 0) throw new Refusal('NEGATIVE');
        return (state.count += amount);
      }),
    }),
  });`;

/**
 * A program that has a bundled copy of this package, while its node runs from the installed copy. It prints results
 * that cross between the two copies, and then exits in the middle of its writes.
 */
const BUNDLED_APPLICATION = `
  import { ScriptoriumError, startNode } from 'scriptorium';
  import { NAMED_LOGS, NamedLogs } from 'scriptorium/logs';
  import { Refusal } from 'scriptorium/machine';
  import machine from './counter.built.mjs';
  console.log('starts', NAMED_LOGS.module.protocol);
  startNode({ directory: process.argv[2], machine }).then(async (node) => {
    const add = (amount, writer = 0) => node.commands.add(amount, { deadlineMillis: 60_000 + writer });
    const get = (handler, path) => handler.fetch(new Request('http://app' + path)).then((answer) => answer.text());
    console.log(
      await add(1),
      await add(-1).catch((error) => error instanceof Refusal && error.code),
      await add('1').catch((error) => error instanceof ScriptoriumError && error.code),
      await new NamedLogs(node, { deadlineMillis: 60_000 }).log('a').append(Buffer.from('news')),
      await get(node.streams({ read: ['a'] }), '/v1/stream/a'),
      /uPlot/.test(await get(node.admin({ allow: () => true }), '/')),
      /^scriptorium_ready/m.test(await get(node.admin({ allow: () => true }), '/metrics')),
    );
    await Promise.race([1, 2, 3, 4, 5, 6, 7, 8].map(async (writer) => { while ((await add(1, writer)) < 100); }));
    process.exit(7);
  }, (error) => console.log(error.code, error.message));`;

const LIBRARIES = ['node_modules/zod', 'node_modules/valibot'];

function project(application: string, machine: string): string {
  const folder = writeTree({ 'app.mjs': application, 'counter.mjs': machine });
  mkdirSync(join(folder, 'node_modules'));
  symlinkSync(ROOT, join(folder, 'node_modules/scriptorium'));
  for (const name of LIBRARIES) symlinkSync(join(ROOT, name), join(folder, name));
  return folder;
}

/** Bundles the project and returns the bundle's path. Deletes the sources and libraries, so that nothing loads them. */
async function bundle(folder: string, format: 'cjs' | 'esm', minify: boolean, external: string[]): Promise<string> {
  const outfile = join(folder, format === 'cjs' ? 'out/bundle.cjs' : 'out/bundle.mjs');
  const entryPoints = [join(folder, 'app.mjs')];
  await buildMachine({ module: join(folder, 'counter.mjs'), out: join(folder, 'counter.built.mjs') });
  await build({ entryPoints, outfile, format, minify, external, bundle: true, platform: 'node', logLevel: 'error' });
  for (const name of ['app.mjs', 'counter.mjs', 'counter.built.mjs', ...LIBRARIES]) rmSync(join(folder, name));
  return outfile;
}

for (const node of rotation.shareOf(['node', 'node24', 'node26']))
  test(`an application under ${node} --watch keeps its state, and deploys only when the machine is edited`, {
    skip: missing(node),
  }, async (context) => {
    const ports = await freePorts(2);
    const folder = project(watchedApplication(ports, 'first'), watchedMachine(1));
    const application = new Application(context, folder, ports[0]!, [node, '--watch', 'app.mjs']).start();
    const answerLike = (wanted: RegExp): Promise<string> =>
      until(`${wanted}`, () => application.answer().then((text) => (wanted.test(text) ? text : undefined)));
    const firstHash = /^first 1 (\w{32})$/.exec(await application.answer())?.[1];
    assert.ok(firstHash, application.output);
    assert.equal(application.output.match(/first starts/g)?.length, 1, application.output);

    writeTree({ 'app.mjs': watchedApplication(ports, 'second') }, folder);
    assert.equal(await answerLike(/^second/), `second 2 ${firstHash}`);

    writeTree({ 'counter.mjs': watchedMachine(10) }, folder);
    assert.match(await answerLike(/^second (?!2 )/), /^second 12 /);
  });

const BUILDS = (['cjs', 'esm'] as const).flatMap((format) =>
  [true, false].flatMap((minify) => [[], ['scriptorium']].map((external) => ({ format, minify, external }))),
);
for (const { format, minify, external } of rotation.shareOf(BUILDS, JSON.stringify))
  test(`a bundle runs the installed package's node: ${JSON.stringify({ format, minify, external })}`, async () => {
    const folder = project(BUNDLED_APPLICATION, bundledMachine(minify ? 'valibot' : 'zod'));
    const file = await bundle(folder, format, minify, external);
    const run = () => runCommand(process.execPath, file, join(folder, 'data'));
    const { code, stdout, stderr } = await run();
    assert.deepEqual([code, stdout], [7, 'starts file:\n1 NEGATIVE INVALID_INPUT 1 news true true\n'], stderr);
    assert.match(stderr, /^(\{"level":40,.*"name":"scriptorium".*\n)*$/);
    if (external.length > 0) return;
    rmSync(join(folder, 'node_modules/scriptorium'));
    assert.match((await run()).stdout, /^NOT_BUILT .* none is installed beside .*; install version/m);
    writeTree({ 'node_modules/scriptorium/package.json': '{ "version": "0.0.1" }' }, folder);
    assert.match((await run()).stdout, /^NOT_BUILT .* 0\.0\.1 is installed beside/m);
  });
