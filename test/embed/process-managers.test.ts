/** Tests a node whose port and directory another process still holds: by hand, under node:cluster, and under pm2. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { get } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { type TestContext, test } from 'node:test';
import { silentLogger } from '../../src/base/log.ts';
import { freePorts } from '../../src/net/free-ports.ts';
import { runCommand } from '../../src/tools/cluster/command.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { missing } from '../harness/missing.ts';
import { blockOn } from '../manual/shell/blocks.ts';
import { fileOn } from '../manual/snippets.ts';
import { outputOf, project } from '../platforms/programs.ts';
import { SEGMENT_BYTES } from '../storage/temporary.ts';
import { deferred, LONG_DEADLINE, start, TALLY } from './node/rig.ts';

const fromGuide = (name: string): string => fileOn('guides/process-managers.md', name);

/** An application as a user writes it first: it knows nothing of process managers. It answers with its pid. */
async function plainApplication(files: Record<string, string> = {}) {
  const [nodePort, httpPort] = await freePorts(2);
  const address = `127.0.0.1:${nodePort}`;
  const folder = project({
    'app.mjs': `
      import { createServer } from 'node:http';
      import { startNode } from 'scriptorium';
      const directory = import.meta.dirname + '/data';
      const machine = new URL('${TALLY}');
      const node = await startNode({ directory, address: '${address}', machine, segmentBytes: ${SEGMENT_BYTES} });
      const tick = () => node.commands.tick(undefined, { deadlineMillis: 60_000 });
      const answer = async (_, response) => response.end(JSON.stringify({ pid: process.pid, count: await tick() }));
      createServer(answer).listen(${httpPort}, '127.0.0.1');`,
    ...files,
  });
  return { folder, address, directory: join(folder, 'data'), httpPort: httpPort! };
}

/** Repeats a request, each time on a new connection, until a process other than `formerPid` answers it. */
const answerAt = (port: number, formerPid = 0): Promise<{ pid: number; count: number }> =>
  until('an answer', async () => {
    try {
      const request = get({ host: '127.0.0.1', port, agent: false, signal: AbortSignal.timeout(10_000) });
      const [response] = await once(
        request.on('error', () => {}),
        'response',
      );
      const answer = JSON.parse(await text(response));
      return answer.pid === formerPid ? undefined : answer;
    } catch {
      return undefined;
    }
  });

test('a node whose port and directory another process holds', async (context) => {
  const { folder, address, directory, httpPort } = await plainApplication();
  const predecessor = spawn(process.execPath, [join(folder, 'app.mjs')], { stdio: 'inherit' });
  context.after(() => predecessor.kill('SIGKILL'));
  const { pid } = await answerAt(httpPort);

  await context.test('fails after a bounded wait, and names the holder and the remedy', async () => {
    const message = new RegExp(`process ${pid} has not let go within 200 ms .*; stop that process`);
    await assert.rejects(start({ directory, address, predecessorWaitMillis: 200 }), { code: 'PORT_IN_USE', message });
    await assert.rejects(start({ directory, predecessorWaitMillis: 200 }), { code: 'LOCKED', message });
  });

  await context.test('says that it waits, and takes over when that process has ended', async () => {
    const waiting = deferred();
    const info = (_: object, message: string) => message.startsWith('waiting for the previous') && waiting.resolve();
    const starting = start({ directory, address, logger: { ...silentLogger, info } });
    await Promise.race([waiting.promise, starting]);
    predecessor.kill('SIGKILL');
    const { node } = await starting;
    context.after(() => node.stop());
    assert.ok((await node.commands.tick(undefined, LONG_DEADLINE)) >= 2);
  });

  await context.test('fails without a wait if the holder is its own process', async () => {
    await assert.rejects(start({ directory, address }), { code: 'PORT_IN_USE', message: /this very process/ });
  });
});

test('a node does not wait for a port that another program holds', { skip: missing('python3') }, async (context) => {
  const [port] = await freePorts(1);
  const script = `import socket; s = socket.create_server(('127.0.0.1', ${port})); print(flush=True); input()`;
  const other = spawn('python3', ['-c', script]);
  context.after(() => other.kill('SIGKILL'));
  await once(other.stdout, 'data');
  await assert.rejects(start({ directory: join(project(), 'data'), address: `127.0.0.1:${port}` }), {
    code: 'PORT_IN_USE',
    message: /process \d+ runs python/,
  });
});

test('of two workers of node:cluster with one address, one serves and the other exits with the pattern', async () => {
  const { folder } = await plainApplication({
    'primary.mjs': `
      import cluster from 'node:cluster';
      import { once } from 'node:events';
      cluster.setupPrimary({ exec: import.meta.dirname + '/app.mjs' });
      cluster.fork();
      cluster.fork();
      const [[serving], [failed, code]] = await Promise.all([once(cluster, 'listening'), once(cluster, 'exit')]);
      console.log(serving !== failed, code);
      serving.process.kill('SIGKILL');`,
  });
  const { stdout, stderr } = await runCommand(process.execPath, join(folder, 'primary.mjs'));
  assert.equal(stdout, 'true 1\n', stderr);
  assert.match(stderr, /give each instance its own `directory` and `address`/);
});

/** Returns a pm2 with a daemon of its own, which ends with the test. */
function pm2In(context: TestContext, folder: string) {
  const home = join(folder, 'pm2');
  const variables = [`PM2_HOME=${home}`, 'PM2_DISCRETE_MODE=true', 'PM2_DISABLE_VERSION_CHECK=true'];
  const run = (...args: readonly string[]) => outputOf('env', '-C', folder, ...variables, 'pm2', ...args);
  context.after(() => run('kill'));
  return {
    run,
    /** The pids of the instances that pm2 shows as online. */
    async online(): Promise<number[]> {
      const all: { pid: number; pm2_env: { status: string } }[] = JSON.parse(await run('jlist'));
      return all.filter(({ pm2_env }) => pm2_env.status === 'online').map(({ pid }) => pid);
    },
    errorsOf(name: string): string {
      const file = join(home, 'logs', name);
      return existsSync(file) ? readFileSync(file, 'utf8') : '';
    },
  };
}

const PM2 = { skip: missing('pm2') };

test("in pm2's cluster mode, with the default settings", PM2, async (context) => {
  const { folder, httpPort } = await plainApplication();
  const pm2 = pm2In(context, folder);
  await pm2.run('start', 'app.mjs', '-i', '1', '--no-autorestart');
  let live = await answerAt(httpPort);

  await context.test('a reload ends with one live copy, which has the state', async () => {
    await pm2.run('reload', 'app');
    const before = live;
    live = await answerAt(httpPort, before.pid);
    assert.ok(live.count > before.count);
    assert.deepEqual(await pm2.online(), [live.pid]);
  });

  await context.test('a second instance with the same address exits, and names the pattern', async () => {
    await pm2.run('scale', 'app', '2');
    const errors = () =>
      pm2.errorsOf('app-error-0.log') + pm2.errorsOf('app-error-1.log') + pm2.errorsOf('app-error.log');
    await until('the refusal', () => /another instance under pm2; .* its own `directory`/.exec(errors()) ?? undefined);
    await until('the exit', async () => (await pm2.online()).length === 1 || undefined);
    assert.deepEqual(await pm2.online(), [live.pid]);
  });
});

test("in pm2's fork mode, which is its default", PM2, async (context) => {
  const { folder, httpPort } = await plainApplication();
  const pm2 = pm2In(context, folder);
  await pm2.run('start', 'app.mjs', '--no-autorestart');
  const before = await answerAt(httpPort);
  await pm2.run('reload', 'app');
  const live = await answerAt(httpPort, before.pid);
  assert.ok(live.count > before.count);
  await pm2.run('start', 'app.mjs', '--name', 'twin', '--force', '--no-autorestart');
  await until('the refusal', () => /another instance under pm2/.exec(pm2.errorsOf('twin-error.log')) ?? undefined);
  await until('the exit', async () => (await pm2.online()).length === 1 || undefined);
  assert.deepEqual(await pm2.online(), [live.pid]);
});

test('a process under pm2 exits if its node fails, and nothing listens for the error', PM2, async (context) => {
  const { folder, httpPort } = await plainApplication({
    'failing.mjs': `
      process.once('worker', (thread) => process.once('SIGUSR2', () => thread.terminate()));
      await import('./app.mjs');`,
  });
  const pm2 = pm2In(context, folder);
  await pm2.run('start', 'failing.mjs', '-i', '1');
  const first = await answerAt(httpPort);
  process.kill(first.pid, 'SIGUSR2');
  await until('the exit', () => !existsSync(`/proc/${first.pid}`) || undefined);
  assert.ok((await answerAt(httpPort, first.pid)).count > first.count);
});

/** Saves the guide's files in a new project, with free ports, small segments, and a timeout that suits a busy host. */
async function guideApplication() {
  const [httpPort, ...ports] = await freePorts(4);
  const server = fromGuide('server.mjs')
    .replaceAll(/8080|710([123])/g, (_, place) => String(place === undefined ? httpPort : ports[place - 1]))
    .replace('startNode({', `startNode({ segmentBytes: ${SEGMENT_BYTES}, electionTimeoutMillis: 2000,`);
  const others = ['machine.mjs', 'ecosystem.config.cjs', 'primary.mjs'].map((name) => [name, fromGuide(name)]);
  return { folder: project({ ...Object.fromEntries(others), 'server.mjs': server }), httpPort: httpPort! };
}

/** Returns the pids of three processes that have answered. Each answer must continue from the count `counted`. */
function threeAnsweringAt(port: number, counted: number): Promise<Set<number>> {
  const pids = new Set<number>();
  return until('an answer from each of three processes', async () => {
    const { pid, count } = await answerAt(port);
    assert.ok(count > counted);
    return pids.add(pid).size === 3 ? pids : undefined;
  });
}

test("a restart under pm2 replaces the guide's three instances, and keeps the state", PM2, async (context) => {
  const { folder, httpPort } = await guideApplication();
  const pm2 = pm2In(context, folder);
  const argumentsOf = (block: string): string[] => block.trim().split(' ').slice(1);
  await pm2.run(...argumentsOf(blockOn('guides/process-managers', 'pm2 start')));
  const { count } = await answerAt(httpPort);
  const before = await pm2.online();
  const curl = blockOn('guides/process-managers', 'curl').replace('8080', String(httpPort));
  assert.match(await outputOf('sh', '-c', curl), /"count"/);
  await pm2.run(...argumentsOf(blockOn('guides/process-managers', 'pm2 restart')));
  const after = await pm2.online();
  assert.equal(new Set([...before, ...after]).size, 6);
  assert.deepEqual(await threeAnsweringAt(httpPort, count), new Set(after));
});

test("the guide's primary for node:cluster replaces a child that was killed", async (context) => {
  const { folder, httpPort } = await guideApplication();
  const primary = spawn(process.execPath, ['primary.mjs'], { cwd: folder, detached: true, stdio: 'inherit' });
  context.after(() => process.kill(-primary.pid!, 'SIGKILL'));
  await threeAnsweringAt(httpPort, 0);
  const { pid, count } = await answerAt(httpPort);
  process.kill(pid, 'SIGKILL');
  assert.ok(!(await threeAnsweringAt(httpPort, count)).has(pid));
});
