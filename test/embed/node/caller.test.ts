/** Tests `Caller`, the application's end of the channel to the node's thread. The tests play the node's thread. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { type TestContext, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { MessageChannel, receiveMessageOnPort } from 'node:worker_threads';
import { ScriptoriumError } from '../../../src/base/errors.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { Callee } from '../../../src/embed/callee.ts';
import { Caller } from '../../../src/embed/channel/caller.ts';
import { decodeError, encodeError } from '../../../src/embed/channel/errors.ts';
import { type Frame, type Item, readFrame } from '../../../src/embed/channel/frames.ts';
import { Calls } from '../../../src/node/client/calls.ts';
import type { EncodedCommands } from '../../../src/node/client/encoded-commands.ts';
import { block, deferred } from './rig.ts';

function open(context: TestContext) {
  const { port1, port2 } = new MessageChannel();
  const caller = new Caller(port1);
  context.after(() => caller.abandon());
  const sent = async (): Promise<unknown[]> => {
    await setImmediate();
    const messages = [];
    for (let next = receiveMessageOnPort(port2); next; next = receiveMessageOnPort(port2)) messages.push(next.message);
    return messages;
  };
  return { caller, sent };
}

function itemsIn(frame: unknown): Item[] {
  const items: Item[] = [];
  readFrame(frame as Frame, (item) => items.push(item));
  return items;
}

test('an aborted call is left out of an unsent frame, or followed by an abort message if sent', async (context) => {
  const { caller, sent } = open(context);
  const early = new AbortController();
  const late = new AbortController();
  const ends = [
    assert.rejects(caller.proposer.proposeBatch([Buffer.of(1)], { signal: early.signal }), { outcome: 'not-executed' }),
    assert.rejects(caller.proposer.proposeBatch([Buffer.of(255)], { signal: late.signal }), { code: 'ABORTED' }),
    assert.rejects(caller.read(Buffer.of(3), { signal: late.signal }), { outcome: 'not-executed' }),
  ];
  early.abort();
  const frames = (await sent()).map(itemsIn);
  assert.deepEqual(
    frames.map((items) => items.map(({ bytes }) => bytes.at(-1))),
    [[255, 3]],
  );
  late.abort();
  assert.deepEqual(
    await sent(),
    frames.flat().map(({ id }) => ({ kind: 'abort', id })),
  );
  await Promise.all(ends);
});

test('the caller sends a hung thread a bounded number of bytes, and holds back later calls', async (context) => {
  const { caller, sent } = open(context);
  const write = (_: unknown, at: number) =>
    caller.proposer
      .propose(Buffer.alloc(2 ** 20, at), { deadlineMillis: at === 32 ? 60_000 : 1 })
      .catch(({ outcome }) => outcome);
  const outcomes = Array.from({ length: 34 }, write);
  const items = (await sent()).flatMap(itemsIn);
  assert.equal(items.length, 32);
  assert.deepEqual([await outcomes[31], await outcomes[33]], ['unknown', 'not-executed']);
  await sent();
  caller.receive({ kind: 'error', id: items[0]!.id, error: encodeError('late') });
  assert.deepEqual(
    (await sent()).flatMap(itemsIn).map(({ bytes }) => bytes.at(-1)),
    [32],
  );
});

test('stuck writes and stuck queries block neither each other nor a probe', async (context) => {
  const write = (caller: Caller) => caller.proposer.propose(Buffer.alloc(2 ** 20));
  const read = (caller: Caller) => caller.read(Buffer.alloc(2 ** 20), {});
  const probe = (caller: Caller) => caller.request({ name: 'status', input: null, transfer: [], writes: false }, {});
  for (const stuck of [write, read]) {
    const { caller, sent } = open(context);
    for (let call = 0; call < 32; call++) stuck(caller).catch(() => {});
    await sent();
    for (const next of [write, read, probe]) {
      next(caller).catch(() => {});
      assert.equal((await sent()).length, next === stuck ? 0 : 1, `${next.name} behind ${stuck.name}`);
    }
  }
});

test("a large frame's memory is reused only after its last write ends, and its query stays intact", async (context) => {
  const { caller, sent } = open(context);
  const { port1, port2 } = new MessageChannel();
  const slow = deferred();
  const held: Buffer[] = [];
  const worker = {
    async proposeFor({ section }: EncodedCommands) {
      if (held.push(section) === 1) await slow.promise;
      throw new Error('refused');
    },
    readFor: (queries: Buffer[]) => new Promise(() => held.push(...queries)),
  };
  const callee = new Callee(port1, { worker, started: Promise.resolve() } as never, silentLogger, true);
  const write = (bytes: Buffer) => void caller.proposer.proposeBatch([bytes]).catch(() => {});
  for (const fill of [1, 2]) write(Buffer.alloc(30_000, fill));
  caller.read(Buffer.of(3), {}).catch(() => {});
  callee.receiveFrame((await sent())[0] as Frame);
  await setImmediate();
  assert.equal(held[0]!.at(-1), 1);
  slow.resolve();
  await setImmediate();
  assert.deepEqual(held[2], Buffer.of(3));

  const [, , spare] = Array.from({ length: 3 }, () => receiveMessageOnPort(port2)!.message);
  caller.reuse(spare.memory);
  write(Buffer.alloc(40_000, 4));
  const ends = (await sent()).flatMap(itemsIn).map(({ bytes }) => bytes.at(-1));
  assert.deepEqual([ends, spare.memory.byteLength], [[4], 0]);
});

test('an answer that arrives while a handler blocks the event loop is read before its deadline is checked', async () => {
  const answer = new Calls().start({ deadlineMillis: 500 }, (call) => {
    // This timer is due together with the timer that checks deadlines, and fires right after it.
    setTimeout(() => {
      block(500);
      void setImmediate().then(() => call.resolve('in time'));
    }, 20);
    block(25);
  });
  assert.equal(await answer, 'in time');
});

test('an error keeps its class, fields and cause across the channel, even with a cycle or a function in it', () => {
  const cause = Object.assign(new Error('inner'), { code: 7, call() {} });
  const error = new ScriptoriumError('INDEX_TAKEN', 'outer', { outcome: 'unknown', nextIndex: 5, cause });
  cause.cause = error;
  const copy = decodeError(structuredClone(encodeError(error)));
  assert.ok(copy instanceof ScriptoriumError);
  assert.deepEqual([{ ...copy }, copy.message, (copy.cause as typeof cause).code], [{ ...error }, 'outer', 7]);
});

test('a warning does not crash the process when the pipe of stderr is closed', () => {
  const code = `import('${new URL('../../../src/embed/channel/output.js', import.meta.url)}').then(({ stderrLogger }) => {
    for (const millis of [1, 20, 40]) setTimeout(() => stderrLogger().warn({}, '.'.repeat(2 ** 17)), millis);
  })`;
  execFileSync('bash', ['-o', 'pipefail', '-c', '"$0" -e "$1" 2>&1 | true', process.execPath, code]);
});
