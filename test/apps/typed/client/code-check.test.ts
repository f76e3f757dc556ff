/**
 * Tests callers whose code differs from the running code. The real client and the real machines are connected in this
 * process, so that a test can put a deploy between any two log entries.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { z } from 'zod';
import { CodeCheck } from '../../../../src/apps/typed/client/code-check.ts';
import { revisionsOf } from '../../../../src/apps/typed/format/revisions.ts';
import { MACHINE_RUNTIME } from '../../../../src/apps/typed/runtime/bundle.ts';
import { queriesService } from '../../../../src/apps/typed/server/services.ts';
import { ScriptoriumError } from '../../../../src/base/errors.ts';
import { defineMachine, type Handler, machineClient } from '../../../../src/machine.ts';
import type { LogService } from '../../../../src/node/client/log-service.ts';
import type { BuiltInStateMachine } from '../../../../src/node/machine/built-in-contract.ts';
import { Entry } from '../../../../src/node/machine/entry.ts';

/**
 * In release N, `price` and `offer` have N in their rules and as their revision. `greet` has N only in its rules, and `ship`
 * is new in release 2. `note` and `notes` never change.
 */
const shopOf = (release: number, version = 1) =>
  defineMachine({
    name: 'shop',
    version,
    ...(version > 1 && { migrations: { 2: (old: { notes: string[] }) => old } }),
    state: () => ({ notes: [] as string[] }),
    commands: (command) => ({
      greet: command(() => release),
      ...((release > 1 && { ship: command(() => release) }) as { ship: Handler<undefined, number> }),
      note: command(z.string(), ({ notes }, note) => notes.push(note)),
      price: command(z.string(), ({ notes }, note) => notes.push(note) && release, { revision: release }),
    }),
    queries: (query) => ({
      notes: query(({ notes }) => notes.join(' ')),
      offer: query(() => release, { revision: release }),
    }),
  });

const hashOf = (release: number): string => String(release).repeat(32);
const LONG = { deadlineMillis: 60_000 };
const NOT_EXECUTED = { code: 'CODE_DIFFERS', outcome: 'not-executed' };

async function turns(): Promise<void> {
  for (let turn = 0; turn < 10; turn++) await setImmediate();
}

async function cluster(first: number, firstRuntime = 5) {
  const load = async (release: number, runtime: number, version = 1): Promise<BuiltInStateMachine> => {
    await MACHINE_RUNTIME.load(`\n// typed runtime ${runtime}\n`, () => Promise.resolve({}));
    return shopOf(release, version)(undefined);
  };
  const copyOf = (from: BuiltInStateMachine) => Array.from(from.snapshot!(), (piece) => Uint8Array.from(piece));
  let running = first;
  let machine = await load(first, firstRuntime);
  machine.codeLogged?.(hashOf(first));
  let index = 0;
  const failing = <Result>(run: () => Result): Result => {
    try {
      return run();
    } catch (error) {
      throw new ScriptoriumError('COMMAND_FAILED', String(error));
    }
  };
  const read = async (query: Uint8Array) => failing(() => new Uint8Array(machine.read(query)));
  const server = queriesService({ readApplied: read, barrier: () => Promise.resolve() });
  /** While this is a list, each proposed entry waits in it until the test calls its function. */
  const network = { delayed: null as (() => void)[] | null, comparisons: 0 };
  const service: Pick<LogService, 'propose' | 'read'> = {
    async propose(command) {
      if (network.delayed !== null) await new Promise<void>((resolve) => network.delayed?.push(resolve));
      const result = failing(() => machine.apply(command, new Entry(++index, 1, 1000)) as Uint8Array);
      server.applied?.(true);
      return { index, result };
    },
    read: (query, { deadlineMillis = 5000, signal } = {}) =>
      server.read?.(query, { timeoutMillis: deadlineMillis, signal }) ?? read(query),
  };
  return {
    network,
    async deploy(release: number, { runtime = 5, version = 1 } = {}) {
      const next = await load(release, runtime, version);
      const change = { from: { file: 'shop.js', hash: hashOf(running) }, progressed() {} };
      next.restore!(copyOf(machine), change);
      next.codeLogged?.(hashOf(release));
      machine = next;
      running = release;
      server.applied?.(true);
    },
    /** Replaces the machine by one that has restored its snapshot, as on a restarted node. */
    async restart() {
      const next = await load(running, 5);
      next.codeLogged?.(hashOf(running));
      next.restore!(copyOf(machine));
      machine = next;
    },
    callerOf(release: number) {
      const codeCheck = new CodeCheck(service as LogService, {
        hash: hashOf(release),
        async revisions() {
          network.comparisons++;
          return revisionsOf(shopOf(release).definition);
        },
      });
      const tell = (state: 'running' | 'waiting' | 'refused', reason: string | null = null) =>
        codeCheck.progressed({ running: hashOf(running), state, reason });
      return { ...machineClient<ReturnType<typeof shopOf>>({ ...service, codeCheck } as never), codeCheck, tell };
    },
  };
}

test('changed calls wait for the deploy and keep their order, while unchanged calls are served', async () => {
  const { callerOf, deploy } = await cluster(1);
  const { commands, queries, tell } = callerOf(2);
  const waiting = [commands.price('a', LONG), queries.offer(undefined, LONG)];
  await commands.note('unchanged', LONG);
  waiting.push(commands.price('b', { ...LONG, idempotencyKey: 'b' }));
  assert.equal(await queries.notes(), 'unchanged');
  await turns();
  await deploy(2);
  tell('running');
  waiting.push(commands.price('c'));
  assert.deepEqual(await Promise.all(waiting), [2, 2, 2, 2]);
  assert.equal(await queries.notes(), 'unchanged a b c');
});

test('the running rules answer a handler that was edited without a new revision, and a new handler waits', async () => {
  const { callerOf, deploy } = await cluster(1);
  const { commands, tell } = callerOf(2);
  assert.equal(await commands.greet(), 1);
  tell('refused');
  await assert.rejects(commands.ship(), { ...NOT_EXECUTED, message: /111111 lacks it/ });
  await assert.rejects(Reflect.get(commands, 'shp')(), ({ code }) => code !== 'CODE_DIFFERS');
  await deploy(2);
  tell('running');
  assert.deepEqual([await commands.greet(), await commands.ship()], [2, 2]);
});

test('a revision is a whole number, and the only option of a handler', () => {
  const define = (options?: object) => () =>
    defineMachine({ name: 'shop', state: () => ({}), commands: (command) => ({ a: command(() => 1, options) }) });
  assert.doesNotThrow(define(undefined));
  assert.throws(
    () =>
      defineMachine({
        name: 'shop',
        state: () => ({}),
        timers: (command) => ({ a: command(() => 1, { revision: 2 }) }),
        commands: () => ({}),
      }),
    /timers\.a needs no revision/,
  );
  assert.throws(define({ revision: '2' }), /the revision of commands\.a must be/);
  assert.throws(define({ revison: 2 }), /commands\.a has no field `revison`/);
});

test('a waiting call notices the deploy even if its node does not report it', async () => {
  const { callerOf, deploy } = await cluster(1);
  const waiting = callerOf(2).commands.price('a', LONG);
  await turns();
  await deploy(2);
  assert.equal(await waiting, 2);
});

test('a changed call is refused as not executed, with the reason,', async (context) => {
  const { callerOf, deploy } = await cluster(1);
  const { commands, queries, watch, tell, codeCheck } = callerOf(2);
  tell('waiting', 'the deploy waits for b:1');

  await context.test('at its deadline', async () => {
    const message =
      /the command price was not executed, because .* 111111 has revision 1 of it, and not 2; the deploy waits for b:1$/;
    await codeCheck.decide(LONG);
    await assert.rejects(commands.price('late', { deadlineMillis: 20 }), { ...NOT_EXECUTED, message });
    await assert.rejects(queries.offer(undefined, { deadlineMillis: 20 }), NOT_EXECUTED);
  });

  await context.test('when its signal aborts', async () => {
    const controller = new AbortController();
    const refused = assert.rejects(commands.price('aborted', { ...LONG, signal: controller.signal }), NOT_EXECUTED);
    await turns();
    controller.abort();
    await refused;
  });

  await context.test('as soon as the deploy is refused', async () => {
    const refusal = { ...NOT_EXECUTED, message: /its migration throws/ };
    const calls = [commands.price('refused', LONG), queries.offer(undefined, LONG), watch.offer().next()];
    const refused = calls.map((call) => assert.rejects(call, refusal));
    await turns();
    tell('refused', 'its migration throws');
    await Promise.all([...refused, assert.rejects(commands.price('refused', LONG), refusal)]);
  });

  await context.test('when the node stops', async () => {
    tell('waiting');
    const refused = assert.rejects(commands.price('stopped', LONG), { ...NOT_EXECUTED, message: /node is stopping/ });
    await turns();
    codeCheck.stop();
    await refused;
  });

  await context.test('and does not run after a later deploy', async () => {
    await deploy(2);
    assert.equal(await queries.notes(), '');
  });
});

test('a repeat of a key that the old code has executed gets its first result', async () => {
  const { callerOf } = await cluster(1);
  const options = { ...LONG, idempotencyKey: 'k' };
  await callerOf(1).commands.price('once', options);
  const { commands, queries, tell } = callerOf(2);
  tell('refused');
  assert.equal(await commands.price('once', options), 1);
  await assert.rejects(commands.price('new', { ...LONG, idempotencyKey: 'other' }), NOT_EXECUTED);
  assert.equal(await queries.notes(), 'once');
});

test('calls that a rollback overtakes do not run under the old rules, and the others keep their order', async () => {
  const { callerOf, deploy, network } = await cluster(1);
  await deploy(2);
  const { commands, queries, tell } = callerOf(2);
  assert.equal(await queries.offer(), 2);
  await commands.note('a');
  const delayed: (() => void)[] = [];
  network.delayed = delayed;
  const changed = assert.rejects(commands.price('changed', LONG), NOT_EXECUTED);
  const calls = [commands.note('b', LONG), commands.note('c', { deadlineMillis: 60_001 })];
  await turns();
  network.delayed = null;
  await deploy(1);
  // The first entry comes back, and a new call is made, while the second entry is still on its way.
  delayed[0]!();
  await turns();
  calls.push(commands.note('d', LONG));
  await turns();
  delayed[1]!();
  await Promise.all(calls);
  tell('refused');
  await changed;
  assert.equal(await queries.notes(), 'a b c d');
});

test('a query that a rollback overtakes is not answered by the old rules', async () => {
  const { callerOf, deploy } = await cluster(1);
  await deploy(2);
  const { queries, codeCheck } = callerOf(2);
  await queries.offer();
  await deploy(1);
  codeCheck.stop();
  await assert.rejects(queries.offer(), NOT_EXECUTED);
});

test('an old caller is served by the new rules without a comparison, also after a restart', async () => {
  const { callerOf, deploy, restart, network } = await cluster(1);
  const { commands } = callerOf(1);
  assert.equal(await commands.price('a'), 1);
  await deploy(2);
  assert.equal(await commands.price('b'), 2);
  await deploy(3);
  await restart();
  assert.deepEqual([await callerOf(1).commands.price('c'), network.comparisons], [3, 0]);
});

test('the caller of abandoned code is no old caller, even if the rollback has a new hash', async () => {
  const { callerOf, deploy } = await cluster(1);
  await deploy(2, { version: 2 });
  await deploy(3, { version: 1 });
  const { commands, tell } = callerOf(2);
  tell('refused');
  await assert.rejects(commands.price('a'), NOT_EXECUTED);
  assert.equal(await callerOf(1).commands.price('b'), 3);
});

test('a watch goes on across a deploy, and a changed watch begins with it', async () => {
  const { callerOf, deploy } = await cluster(1);
  const { commands, watch, tell } = callerOf(2);
  const notes = watch.notes();
  const offers = watch.offer();
  const offer = offers.next();
  assert.equal((await notes.next()).value, '');
  const next = notes.next();
  await turns();
  await deploy(2);
  tell('running');
  assert.equal((await offer).value, 2);
  await turns();
  await commands.note('a');
  assert.equal((await next).value, 'a');
  await Promise.all([notes.return(), offers.return()]);
});

test('unchanged calls go on when a rollback brings a bundle of an older runtime back', async () => {
  const { callerOf, deploy } = await cluster(2, 6);
  const [writer, reader, watcher] = [callerOf(2), callerOf(2), callerOf(2)];
  const notes = watcher.watch.notes();
  await Promise.all([writer.commands.note('a'), reader.queries.notes()]);
  await notes.next();
  await deploy(1, { runtime: 5 });
  await writer.commands.note('b');
  assert.deepEqual([await reader.queries.notes(), (await notes.next()).value], ['a b', 'a b']);
  await notes.return();
});
