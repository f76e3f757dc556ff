/** Tests `Caller`, the application's end of the channel to the node's thread. The tests play the node's thread. */
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { type TestContext, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { MessageChannel, type MessagePort, receiveMessageOnPort } from 'node:worker_threads';
import { ScriptoriumError } from '../../../src/base/errors.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { Callee } from '../../../src/embed/callee.ts';
import { Caller } from '../../../src/embed/channel/caller.ts';
import { decodeError, encodeError } from '../../../src/embed/channel/errors.ts';
import { createChannelMemory, FrameReader, type Item, isFrame } from '../../../src/embed/channel/frames.ts';
import type { Answer } from '../../../src/embed/channel/messages.ts';
import { Drain } from '../../../src/embed/drain.ts';
import { type HandleParts, MachineHandle } from '../../../src/embed/machine-handle.ts';
import { WORKER_REQUESTS } from '../../../src/embed/worker-requests.ts';
import { Calls, type Recipient } from '../../../src/node/client/calls.ts';
import type { EncodedCommands } from '../../../src/node/client/encoded-commands.ts';
import { block, deferred } from './rig.ts';

/** `commandBytes` is the size of the shared memory for commands. */
function open(context: TestContext, commandBytes?: number) {
  const { port1, port2 } = new MessageChannel();
  const memory = createChannelMemory(commandBytes);
  const caller = new Caller(memory.commands).connect(port1, memory);
  context.after(() => caller.abandon());
  const sent = async (): Promise<unknown[]> => {
    await setImmediate();
    return messagesIn(port2);
  };
  const reader = new FrameReader(memory, 'calls');
  const itemsIn = (frame: unknown): Item[] => {
    const items: Item[] = [];
    if (isFrame(frame)) reader.read(frame, (item) => items.push(item));
    return items;
  };
  /** Proposes one command, and returns the call as the node's thread sees it. */
  const write = async (command: Buffer, options = {}): Promise<Item> => {
    caller.proposer.propose(command, options).catch(() => {});
    return (await sent()).flatMap(itemsIn)[0]!;
  };
  const refuse = ({ id }: Item): void => caller.receive({ kind: 'error', id, error: encodeError('refused') });
  return { caller, port: port2, memory, sent, itemsIn, write, refuse };
}

function messagesIn(port: MessagePort): unknown[] {
  const messages = [];
  for (let next = receiveMessageOnPort(port); next; next = receiveMessageOnPort(port)) messages.push(next.message);
  return messages;
}

const commandOf = ({ bytes }: Item): Buffer => Buffer.from(bytes.subarray(4));

test('an aborted call is left out of an unsent frame, or followed by an abort message if sent', async (context) => {
  const { caller, sent, itemsIn } = open(context);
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

test('the first write of a tick leaves at once, and the later calls share one frame', async (context) => {
  const { caller, port, sent, itemsIn } = open(context);
  const lastBytesIn = (frames: unknown[]) => frames.map((frame) => itemsIn(frame).map(({ bytes }) => bytes.at(-1)));
  for (const tick of [10, 20]) {
    for (const call of [1, 2, 3]) caller.proposer.proposeBatch([Buffer.of(tick + call)]).catch(() => {});
    assert.deepEqual(lastBytesIn(messagesIn(port)), [[tick + 1]]);
    assert.deepEqual(lastBytesIn(await sent()), [[tick + 2, tick + 3]]);
  }
});

test('the caller sends a hung thread a bounded number of bytes, and holds back later calls', async (context) => {
  const { caller, sent, itemsIn } = open(context);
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
  const probe = (caller: Caller) => caller.request({ name: 'status', input: null, writes: false }, {});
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

test("the node's thread reads commands where they were gathered, and their memory is reused after the answer", async (context) => {
  const { memory, write, refuse } = open(context);
  const first = await write(Buffer.alloc(3000, 1));
  assert.equal(first.bytes.buffer, memory.commands);
  assert.deepEqual(commandOf(first), Buffer.alloc(3000, 1));
  refuse(first);
  await write(Buffer.alloc(3000, 2));
  assert.deepEqual(commandOf(first), Buffer.alloc(3000, 2));
});

test("the commands of an aborted call stay intact until the node's thread has answered", async (context) => {
  const { write } = open(context);
  const controller = new AbortController();
  const aborted = await write(Buffer.alloc(3000, 1), { signal: controller.signal });
  controller.abort();
  await write(Buffer.alloc(3000, 2));
  assert.deepEqual(commandOf(aborted), Buffer.alloc(3000, 1));
});

test('commands travel in their frame while the shared memory is full, and in shared memory again afterwards', async (context) => {
  const { memory, write, refuse } = open(context, 8192);
  const calls: Item[] = [];
  for (const fill of [1, 2, 3]) calls.push(await write(Buffer.alloc(3000, fill)));
  assert.deepEqual(
    calls.map((call) => [commandOf(call), call.bytes.buffer === memory.commands]),
    [1, 2, 3].map((fill) => [Buffer.alloc(3000, fill), fill < 3]),
  );
  calls.forEach(refuse);
  assert.equal(
    (await write(Buffer.alloc(6000))).bytes.buffer,
    memory.commands,
    'blocks are cut anew for a larger call',
  );
});

test('a call that is refused before it is sent gives its shared memory back', async (context) => {
  const command = Buffer.alloc(3000);
  const refusals: Record<string, (proposer: Caller['proposer']) => Promise<unknown>> = {
    'an aborted signal': (proposer) => proposer.propose(command, { signal: AbortSignal.abort() }),
    'a deadline of 0': (proposer) => proposer.proposeBatch([command], { deadlineMillis: 0 }),
    'an unknown option': (proposer) => proposer.proposeBatch([command], { unknown: 1 } as never),
    'malformed records': (proposer) => proposer.proposeEncoded(Buffer.alloc(3000, 255)),
  };
  for (const [name, propose] of Object.entries(refusals)) {
    const { caller, memory, write } = open(context, 4096);
    await assert.rejects(propose(caller.proposer), { outcome: 'not-executed' });
    assert.equal((await write(command)).bytes.buffer, memory.commands, name);
  }
});

test("the node's thread answers a write only when the worker no longer reads its commands", async (context) => {
  const { caller, memory, sent } = open(context);
  const { port1, port2 } = new MessageChannel();
  const slow = deferred();
  const held: Buffer[] = [];
  const worker = {
    async proposeFor({ section }: EncodedCommands, _options: unknown, recipient: Recipient) {
      held.push(section);
      await slow.promise;
      recipient.reject(new Error('refused'));
    },
    readFor: (queries: Buffer[]) => new Promise(() => held.push(...queries)),
  };
  const callee = new Callee(port1, memory, { worker, started: Promise.resolve() } as never, {}, true);
  caller.proposer.proposeBatch([Buffer.alloc(30_000, 1)]).catch(() => {});
  caller.read(Buffer.of(3), {}).catch(() => {});
  for (const frame of (await sent()).filter(isFrame)) callee.receiveFrame(frame);
  await setImmediate();
  assert.deepEqual([held[0]!.at(-1), held[1], messagesIn(port2)], [1, Buffer.of(3), []]);
  slow.resolve();
  await setImmediate();
  assert.equal(messagesIn(port2).length, 1);
});

test('ready() says what its worker waited for when the deadline passes, and keeps that cause', async () => {
  const failureWith = async (reason: ScriptoriumError | null): Promise<Error> => {
    const { port1, port2 } = new MessageChannel();
    const ready = () => new Calls().start({ deadlineMillis: 1 }, (call) => reason && call.waitBecause(reason));
    const target = { worker: { ready }, started: Promise.resolve(), until: async () => true, whyNotReady: () => null };
    const callee = new Callee(port1, createChannelMemory(), target as never, WORKER_REQUESTS, true);
    await callee.request({ kind: 'request', id: 1, name: 'ready', input: null, deadlineMillis: 60_000 });
    const [answer] = messagesIn(port2) as Answer[];
    assert.ok(answer?.kind === 'error');
    return decodeError(answer.error);
  };
  const unreachable = await failureWith(new ScriptoriumError('UNREACHABLE', 'no scribe answers'));
  assert.equal(unreachable.message, 'the node is not ready yet: no scribe answers');
  assert.equal((unreachable.cause as ScriptoriumError).code, 'UNREACHABLE');
  assert.equal((await failureWith(null)).message, 'the node is not ready yet: it waits for an answer from the leader');
});

test('ready() gives a reason also if the node catches up just as the deadline passes', async () => {
  const { port1, port2 } = new MessageChannel();
  const target = { started: Promise.resolve(), until: () => new Promise(() => {}), whyNotReady: () => null };
  const callee = new Callee(port1, createChannelMemory(), target as never, WORKER_REQUESTS, true);
  await callee.request({ kind: 'request', id: 1, name: 'ready', input: null, deadlineMillis: 1 });
  const [answer] = messagesIn(port2) as Answer[];
  assert.ok(answer?.kind === 'error');
  assert.match(decodeError(answer.error).message, /^the node is not ready yet: it was still catching up/);
});

test("ready() says so if the node's thread does not answer at all", async (context) => {
  const { caller } = open(context);
  const thread = { caller, typedCode: undefined, request: caller.ask.bind(caller) } as HandleParts['thread'];
  const handle = new MachineHandle({ thread, drain: new Drain(caller, assert.ifError), log: silentLogger });
  await assert.rejects(handle.ready({ deadlineMillis: 50 }), {
    code: 'DEADLINE_BEFORE_SEND',
    message: 'the node is not ready yet: its thread is too busy to answer',
  });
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

test('the default logger writes the same line with and without --frozen-intrinsics', () => {
  const code = `import('${new URL('../../../src/embed/default-logger.js', import.meta.url)}').then(({ defaultLogger }) => {
    defaultLogger('a:1').info({}, 'quiet');
    defaultLogger('a:1').warn({ shard: 2 }, 'loud');
  })`;
  for (const flags of [[], ['--frozen-intrinsics']]) {
    const { stderr } = spawnSync(process.execPath, ['--no-warnings', ...flags, '-e', code], { encoding: 'utf8' });
    const { level, name, node, shard, msg } = JSON.parse(stderr);
    assert.deepEqual([level, name, node, shard, msg], [40, 'scriptorium', 'a:1', 2, 'loud']);
  }
});

test('a warning does not crash the process when the pipe of stderr is closed', () => {
  const code = `import('${new URL('../../../src/embed/default-logger.js', import.meta.url)}').then(({ defaultLogger }) => {
    for (const millis of [1, 20, 40]) setTimeout(() => defaultLogger().warn({}, '.'.repeat(2 ** 17)), millis);
  })`;
  execFileSync('bash', ['-o', 'pipefail', '-c', '"$0" -e "$1" 2>&1 | true', process.execPath, code]);
});
