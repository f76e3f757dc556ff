/** Runs the tutorial's program on one data directory, built and started in three ways. No data may be lost. */
import assert from 'node:assert/strict';
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { build } from 'esbuild';
import { freePorts } from '../../src/net/free-ports.ts';
import { runCommand } from '../../src/tools/cluster/command.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { linkDependencies, linkPackage, stepsIn } from '../cli/document-programs.ts';
import { runHere } from '../cli/in-process.ts';
import { Application } from '../harness/application.ts';
import { ROOT } from '../harness/root.ts';
import { writeTree } from '../harness/temporary.ts';

const TSC = join(ROOT, 'node_modules/typescript/bin/tsc');

/** Returns the first version of a file of the tutorial. */
const tutorialFile = (name: string): string => stepsIn('docs/tutorial.md').find(({ file }) => file === name)!.text;

/** A program that compiles only if the commands of a built machine have the same types as in its source. */
const TYPES_OF_BUILT = `import { startNode } from 'scriptorium';
import machine from './seats.built.js';

const { commands } = await startNode({ directory: 'never', machine });
export const held: string = (await commands.hold({ seat: 'A1', user: 'ada' })).held;
// @ts-expect-error A seat is a string.
await commands.hold({ seat: 1, user: 'ada' });
`;

/** Installs a copy of this package in `folder`, with all its dependencies but esbuild. */
function installWithoutBundler(folder: string): void {
  const installed = join(folder, 'node_modules/scriptorium');
  for (const name of ['package.json', 'dist/src']) cpSync(join(ROOT, name), join(installed, name), { recursive: true });
  symlinkSync(join(ROOT, 'build'), join(installed, 'build'));
  const { dependencies } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
  linkDependencies(
    folder,
    Object.keys(dependencies).filter((name) => name !== 'esbuild'),
  );
  assert.throws(() => createRequire(join(installed, 'package.json')).resolve('esbuild'), { code: 'MODULE_NOT_FOUND' });
}

test("the tutorial's program keeps its data when it runs under tsx, compiled by tsc, and bundled", async (context) => {
  const folder = writeTree({
    'package.json': '{ "type": "module" }',
    'tsconfig.json': tutorialFile('tsconfig.json'),
    'seats.ts': tutorialFile('seats.ts'),
    'server.ts': tutorialFile('server.ts'),
  });
  linkPackage(folder);
  linkDependencies(folder, ['@hono/node-server', '@types/node', 'hono', 'zod']);
  const [port = 0, nodePort] = await freePorts(2);
  const environment = { PORT: String(port), ADDRESS: `127.0.0.1:${nodePort}` };
  const sold: string[] = [];

  /** Starts the program, checks that it has all seats that were sold so far, sells `seat`, and stops the program. */
  async function sell(seat: string, ...programArguments: string[]): Promise<void> {
    const application = new Application(context, folder, port, [process.execPath, ...programArguments], environment);
    await application.start().ask();
    const seats = await until('the seats', async () => {
      const response = await fetch(`http://127.0.0.1:${port}/seats`);
      return response.ok ? ((await response.json()) as object) : undefined;
    });
    assert.deepEqual(Object.keys(seats), sold, application.output);
    for (const command of ['hold', 'buy']) {
      const body = JSON.stringify({ seat, user: 'ada' });
      const response = await fetch(`http://127.0.0.1:${port}/${command}`, { method: 'POST', body });
      assert.equal(response.status, 200, `${await response.text()} ${application.output}`);
    }
    sold.push(seat);
    await application.end('SIGTERM');
    assert.doesNotMatch(application.output, /error|"level":50|not deployed/i);
  }

  await sell('A1', '--import', import.meta.resolve('tsx'), 'server.ts');

  const built = await runHere('build', '--machine', join(folder, 'seats.ts'), '--out', join(folder, 'seats.built.js'));
  assert.equal(built.code, 0, built.stderr);
  const bundledServer = tutorialFile('server.ts').replace('./seats.ts', './seats.built.js');
  writeTree({ 'bundled-server.ts': bundledServer, 'types-of-built.ts': TYPES_OF_BUILT }, folder);
  const compiled = await runCommand(process.execPath, TSC, '-p', folder);
  assert.equal(compiled.code, 0, compiled.stdout);
  await sell('A2', 'dist/server.js');

  // The image of a container has the bundle and this package, and neither sources nor a bundler.
  const bundle = join(writeTree({}), 'app/server.mjs');
  mkdirSync(dirname(bundle));
  installWithoutBundler(dirname(bundle));
  await build({
    entryPoints: [join(folder, 'bundled-server.ts')],
    outfile: bundle,
    bundle: true,
    minify: true,
    platform: 'node',
    format: 'esm',
  });
  for (const name of ['seats.ts', 'seats.built.js', 'dist', 'node_modules'])
    rmSync(join(folder, name), { recursive: true });
  await sell('A3', bundle);
  await sell('A4', bundle);
  assert.ok(existsSync(join(folder, `data/${port}`)));
});
