/**
 * Installs the npm package into an empty folder, with its dependencies from the registry and no compiler on the PATH,
 * and uses it. The walk-throughs take turns, because each installs more packages and starts a cluster many times. The
 * variable TARBALL names a package to test instead of this checkout.
 */

import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { Agent, request } from 'node:http';
import { join } from 'node:path';
import { before, describe, type TestContext, test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { build } from 'esbuild';
import { freePorts, reservePortBlock } from '../../src/net/free-ports.ts';
import { Cluster, SMALL_SEGMENTS } from '../../src/tools/cluster/cluster.ts';
import { runCommand } from '../../src/tools/cluster/command.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { forTestHost, movePorts, walkThrough } from '../cli/document-programs.ts';
import { Application } from '../harness/application.ts';
import { ROOT } from '../harness/root.ts';
import { rotation } from '../harness/rotation.ts';
import { useEndpoint } from '../harness/s3-server.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { blockOn } from '../manual/shell/blocks.ts';
import { packageToTry, pathWithoutCompiler } from './packed.ts';

const scratch = temporaryDirectory();
/** The package is installed here, without any other. */
const alone = join(scratch, 'alone');
const program = join(alone, 'node_modules', '.bin', 'scriptorium');
const tarball = packageToTry(scratch);
const PATH = pathWithoutCompiler(join(scratch, 'bin'));
// Without NODE_TEST_CONTEXT, a document's own `node --test` runs its tests and reports their failures.
const env = {
  ...process.env,
  PATH,
  NODE_TEST_CONTEXT: undefined,
  npm_config_audit: 'false',
  npm_config_prefer_offline: 'true',
};

const withTarball = (script: string): string => script.replaceAll(/\.\/scriptorium-\S+\.tgz/g, `"${tarball}"`);

before(() => {
  const flags = ['--prefix', alone, '--silent'];
  execFileSync('npm', ['install', ...flags, tarball], { cwd: scratch, env, stdio: 'inherit' });
});

async function followTutorial(): Promise<void> {
  const folder = join(scratch, 'empty');
  mkdirSync(folder);
  await walkThrough('docs/tutorial.md', folder, await reservePortBlock(), withTarball, env);
}

async function useStarter(context: TestContext): Promise<void> {
  const project = join(scratch, 'my service');
  const create = () => runCommand(program, 'new', project);
  const { code, stderr } = await create();
  assert.equal(code, 0, stderr);
  const basePort = await reservePortBlock();
  const launcher = join(project, 'cluster.ts');
  const edited = movePorts(readFileSync(launcher, 'utf8'), basePort);
  writeFileSync(launcher, edited);
  const server = join(project, 'server.ts');
  writeFileSync(server, forTestHost(readFileSync(server, 'utf8'), basePort));
  await context.test('a second `new` overwrites nothing', async () => {
    assert.match((await create()).stderr, /NOT_EMPTY/);
    assert.equal(readFileSync(launcher, 'utf8'), edited);
  });
  await walkThrough('examples/starter/README.md', project, basePort, (script) => script, env);

  await context.test('a stop answers the request in flight with `connection: close`', async (context) => {
    const [port] = await freePorts(1);
    const url = `http://127.0.0.1:${port}`;
    const copy = new Application(context, project, port!, [process.execPath, 'dist/server.js'], { PORT: port });
    await copy.start().ask();
    // "100 Continue" shows that the server has begun the request. Its body is held back until the stop has begun.
    const agent = new Agent({ keepAlive: true });
    const inFlight = request(`${url}/add`, { method: 'POST', agent, headers: { expect: '100-continue' } });
    await once(inFlight, 'continue');
    const ended = copy.end('SIGTERM');
    await until('the port to close', async () => (await fetch(url).catch(() => null)) === null || undefined);
    const [response] = await once(inFlight.end('{"item":"quill","count":1}'), 'response');
    assert.deepEqual([response.resume().statusCode, response.headers.connection], [200, 'close']);
    await ended;
  });
}

async function useLogStarter(context: TestContext): Promise<void> {
  execFileSync('sh', ['-ec', withTarball(blockOn('install', '--store'))], { cwd: scratch, env });
  const project = join(scratch, 'my-store');
  const basePort = await reservePortBlock();
  for (const file of ['cluster.ts', 'server.ts'].map((name) => join(project, name)))
    writeFileSync(file, forTestHost(readFileSync(file, 'utf8'), basePort));
  await walkThrough('examples/log-starter/README.md', project, basePort, (script) => script, env);

  const [port] = await freePorts(1);
  const url = `http://127.0.0.1:${port}/keys/tea`;
  const copy = new Application(context, project, port!, [process.execPath, 'dist/server.js'], { PORT: port });
  await copy.start().ask();
  await context.test('a value that is not text is refused, and not stored with other bytes', async () => {
    assert.equal((await fetch(url, { method: 'PUT', body: Buffer.from('café', 'latin1') })).status, 400);
    assert.equal((await fetch(url)).status, 404);
  });
  const beginPut = async () => {
    const put = request(url, { method: 'PUT', headers: { expect: '100-continue' } });
    await once(put, 'continue');
    return put;
  };
  await context.test('a client that disconnects during a PUT sets nothing, and is not logged as a bug', async () => {
    await once((await beginPut()).destroy(), 'error');
    assert.equal((await fetch(url)).status, 404);
    assert.doesNotMatch(copy.output, /aborted/i);
  });
  await context.test('a client that never finishes its request does not prevent the stop', async () => {
    const stalled = await beginPut();
    await Promise.all([copy.end('SIGTERM'), once(stalled, 'error')]);
  });
}

function measureCoverage(): void {
  const runIn = (cwd: string, block: string): string =>
    execFileSync('sh', ['-ec', withTarball(block)], { cwd, env: { ...env, NO_COLOR: '1' }, encoding: 'utf8' });
  runIn(scratch, blockOn('install', 'new my-service'));
  const project = join(scratch, 'my-service');
  runIn(project, blockOn('install', 'zod@4'));

  const tests = join(project, 'seats.test.ts');
  renameSync(join(project, 'machine.test.ts'), tests);
  rmSync(join(project, 'dist'), { recursive: true });
  assert.match(runIn(project, blockOn('guides/testing', 'fast-check')), /pass [1-9]/);
  const runners = [
    ['node:test', blockOn('guides/testing', '--experimental-test-coverage'), /machine\.ts +\|/],
    ['vitest', blockOn('guides/testing', 'vitest run'), /Coverage report from v8/],
  ] as const;
  for (const [runner, block, report] of runners) {
    writeFileSync(tests, readFileSync(tests, 'utf8').replace('node:test', runner));
    assert.match(runIn(project, block), report);
  }
}

async function runCounters(context: TestContext): Promise<void> {
  cpSync(join(ROOT, 'dist/examples/counter'), join(alone, 'counter'), { recursive: true });
  // Bundling must work without the optional peer dependencies. Only an installed package lacks them.
  await build({
    entryPoints: [join(alone, 'counter/server.js')],
    bundle: true,
    platform: 'node',
    format: 'esm',
    write: false,
  });
  const ports = await freePorts(6);
  const peers = ports.splice(3).map((port) => `127.0.0.1:${port}`);
  const copies = ports.map((port, at) => {
    const command = [process.execPath, 'counter/server.js', String(port), `counter-${at}`, peers[at]!, ...peers];
    return new Application(context, alone, port, command, { SECRET: '0123456789abcdef'.repeat(4) });
  });
  const [first, second, third] = copies as [Application, Application, Application];
  let count = 0;
  /** A write without an answer may count, but only once. */
  const add = async (copy: Application): Promise<void> => {
    assert.equal(Number(await copy.answer()), count);
    const before = copy.failures;
    const now = Number(await copy.answer('POST'));
    assert.ok(now > count && now <= count + 1 + copy.failures - before, `${now} after ${count}`);
    count = now;
  };
  for (const copy of copies) copy.start();
  for (const copy of copies) await add(copy);
  // The counter handles no signal, so a rolling restart kills each copy. The third copy is killed after this loop.
  for (const copy of [first, second]) {
    await copy.end(copy === first ? 'SIGTERM' : 'SIGKILL');
    await add(third);
    await add(copy.start());
  }

  // The third misses a write. Of the two that have it, one loses its disk while the other is down.
  await third.end('SIGKILL');
  await add(first);
  await Promise.all([first.end('SIGKILL'), second.end('SIGKILL')]);
  rmSync(join(alone, 'counter-0'), { recursive: true });
  for (const { status } of await Promise.all([first.start().ask(), third.start().ask()])) assert.equal(status, 503);
  second.start();
  for (const copy of copies) await add(copy);
}

const WALK_THROUGHS: Readonly<Record<string, (context: TestContext) => Promise<void> | void>> = {
  'the tutorial does what it says with the installed package': followTutorial,
  'the project of `scriptorium new` does what its README says': useStarter,
  'the project of `scriptorium new --store` does what its README says': useLogStarter,
  "the manual's commands make a project from the tarball, test it, and measure its coverage": measureCoverage,
  'three copies of the counter example lose no write through kills, a lost disk and a rolling restart': runCounters,
};
for (const [name, run] of rotation.shareOf(Object.entries(WALK_THROUGHS), ([name]) => name)) test(name, run);

describe('the package without its optional peer dependencies', () => {
  const REMEDY = /npm install @aws-sdk\/client-s3/;

  test('has type declarations that compile', async () => {
    const entries = ['', '/journal', '/machine', '/logs', '/service', '/testing'];
    writeFileSync(join(alone, 'all.mts'), entries.map((name) => `import 'scriptorium${name}';`).join('\n'));
    const compilerOptions = {
      module: 'nodenext',
      noEmit: true,
      types: ['node'],
      typeRoots: [join(ROOT, 'node_modules/@types')],
    };
    writeFileSync(join(alone, 'tsconfig.json'), JSON.stringify({ compilerOptions }));
    const { stdout } = await runCommand(join(ROOT, 'node_modules/typescript/bin/tsc'), '-p', alone, '--listFiles');
    assert.match(stdout, /start-node\.d\.ts/);
    assert.doesNotMatch(stdout, /error TS/);
  });

  test('refuses an S3 archive before a node waits for its peers or creates its directory', async () => {
    const peers = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
    const directory = join(alone, 'node');
    const options = { directory, address: peers[0], peers, archive: { url: 's3://bucket' } };
    writeFileSync(
      join(alone, 'node.mjs'),
      `import { startNode } from 'scriptorium';
      import { NAMED_LOGS as machine } from 'scriptorium/logs';
      await (await startNode({ ...${JSON.stringify(options)}, machine })).stop();`,
    );
    assert.match((await runCommand(process.execPath, join(alone, 'node.mjs'))).stderr, REMEDY);
    const flags = ['--dir', directory, '--address', peers[0]!, '--peers', peers.join(), '--archive', 's3://bucket'];
    assert.match((await runCommand(program, 'node', ...flags)).stderr, REMEDY);
    assert.ok(!existsSync(directory));
  });

  test('names the package to install when a cluster needs an S3 archive', async (context) => {
    const archive = ['--archive', 's3://bucket'];
    useEndpoint('http://127.0.0.1:1');
    const workerFlags: string[] = [];
    await Cluster.with({ scribes: 1, workers: 1, settings: SMALL_SEGMENTS, workerFlags }, async (servers) => {
      // A new cluster would wait until it can look into its archive, so the archive is added afterwards.
      await servers.process('w1').stop();
      workerFlags.push(...archive);
      await servers.startWorker('w1');
      const cluster = ['--peers', servers.peers.join()];
      const worker = ['worker', ...cluster, '--id', 'light', '--listen', `127.0.0.1:${await reservePortBlock()}`];
      const fleet = ['fleet', 'up', '--dir', '/mnt', '--out-dir', alone, '--ssh', 'a.invalid', '--from', 's3://bucket'];
      await context.test('`worker` and `fleet up` refuse to start', async () => {
        for (const args of [[...worker, ...archive], fleet]) {
          const { code, stderr } = await runCommand(program, ...args);
          assert.match(stderr, REMEDY);
          assert.equal(code, 2);
        }
      });
      const started = spawn(program, worker, { stdio: 'ignore' });
      context.after(() => started.kill('SIGKILL'));
      await context.test("`check` names a worker that cannot use the cluster's archive", async () => {
        const alarm = await until('the alarm', async () => {
          await pause(3000); // each question takes a process
          const { stdout } = await runCommand(program, 'check', ...cluster);
          return stdout.split('\n').find((line) => REMEDY.test(line));
        });
        assert.match(alarm, /unreachable-archive: worker light|failing-archive/); // the second, if it has taken the lead
      });
      await context.test('`status` shows that this worker does not use uWebSockets.js', async () => {
        const { stdout } = await runCommand(program, 'status', ...cluster);
        assert.match(stdout, /^links of .*light/m);
        assert.doesNotMatch(stdout, /uWebSockets/);
      });
    });
  });
});
