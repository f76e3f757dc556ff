/** Tests `stop`, `ready` and leader tasks of `EmbeddedNode`. A fake that answers no call replaces the node's thread. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type TestContext, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { MessageChannel } from 'node:worker_threads';
import { type ErrorCode, ScriptoriumError } from '../../../src/base/errors.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { Caller } from '../../../src/embed/channel/caller.ts';
import { createChannelMemory } from '../../../src/embed/channel/frames.ts';
import { EMPTY_VIEW } from '../../../src/embed/channel/view.ts';
import { EmbeddedNode } from '../../../src/embed/node.ts';
import { NodeThread } from '../../../src/embed/node-thread.ts';
import { deferred } from './rig.ts';

const LONG_DRAIN = { drainMillis: 20_000 };

function open(context: TestContext) {
  const memory = createChannelMemory();
  const caller = new Caller(memory.commands).connect(new MessageChannel().port1, memory);
  context.after(() => caller.abandon());
  const events: unknown[] = [];
  const request: NodeThread['request'] = async (name, input, options) =>
    name === 'taskFailed'
      ? (events.push(input) as never)
      : (NodeThread.prototype.request.call(thread, name, input, options) as never);
  const thread = { caller, request, stop: async () => void events.push('stopped') } as unknown as NodeThread;
  const node = new EmbeddedNode(thread, { ...silentLogger, warn: (_, message) => events.push(message) });
  /** Reports these leaders in immediate succession, as happens after the event loop was blocked. */
  const lead = async (...leaders: [term: number, isSelf: boolean][]): Promise<void> => {
    for (const [term, isSelf] of leaders) {
      thread.observer!.viewed({ ...EMPTY_VIEW, leader: { address: 'a:1', term, isSelf } });
      await Promise.resolve();
    }
    await turns();
  };
  return { node, thread, events, lead };
}

/** Waits more turns of the event loop than a stop needs when it has nothing to wait for. */
async function turns(): Promise<void> {
  for (let turn = 0; turn < 10; turn++) await setImmediate();
}

test('a stop waits for the leader task, even if onStop functions throw or call stop again', async (context) => {
  const { node, events, lead } = open(context);
  const finishing = deferred();
  const done = node.onStop(() => {
    void node.stop();
    done();
  });
  node.onStop(() => assert.fail('no server'));
  void node.whileLeader(() => finishing.promise.then(() => events.push('finished')));
  await lead([1, true]);
  const stopped = node.stop(LONG_DRAIN);
  await turns();
  finishing.resolve();
  await Promise.all([stopped, node.stop()]);
  assert.deepEqual(events, ['an onStop callback threw an error', 'finished', 'stopped']);
});

test('a stop gives up waiting after drainMillis, with a warning', async (context) => {
  const { node, events } = open(context);
  node.onStop(() => {});
  await node.stop({ drainMillis: 1 });
  assert.deepEqual(events, ['stopping the node although some calls, consumers or tasks have not finished', 'stopped']);
});

test('a stop rejects a pending `ready` instead of waiting for it', async (context) => {
  const { node, events } = open(context);
  await assert.rejects(node.ready({ signal: AbortSignal.abort() }), { code: 'DEADLINE_BEFORE_SEND' });
  const refused = assert.rejects(node.ready(), { code: 'CLOSED', outcome: 'not-executed' });
  await node.stop(LONG_DRAIN);
  assert.deepEqual(events, ['stopped']);
  await refused;
});

test('`ready` warns and keeps waiting, unless it has a deadline or the error is permanent', async (context) => {
  const { node, thread, events } = open(context);
  const codes: ErrorCode[] = ['NO_QUORUM', 'HALTED', 'DEADLINE_BEFORE_SEND', 'NO_QUORUM'];
  context.mock.method(thread, 'request', async () => {
    const code = codes.shift();
    if (code !== undefined) throw new ScriptoriumError(code, 'not yet');
  });
  await assert.rejects(node.ready({ deadlineMillis: 1 }), { code: 'NO_QUORUM' });
  await assert.rejects(node.ready(), { code: 'HALTED' });
  await node.ready();
  assert.deepEqual(events, Array(2).fill('ready() is still waiting'));
});

test('`ready` rejects with the reason when the node fails', async (context) => {
  const { node, thread } = open(context);
  const ends = [assert.rejects(node.ready(), { code: 'CLOSED', message: /failed: no disk/ }), once(node, 'error')];
  thread.observer!.failed(new Error('no disk'));
  await Promise.all(ends);
});

test('a leader task that ignores its abort signal', async (context) => {
  context.mock.timers.enable({ apis: ['setInterval'] });
  const { node, events, lead } = open(context);
  const hanging = deferred();
  void node.whileLeader((_, term) => events.push(term) && hanging.promise);
  await context.test('runs neither for a term that is over nor twice at the same time', async () => {
    await lead([1, true], [2, false]);
    await lead([3, true]);
    context.mock.timers.tick(10_000);
    await lead([4, true]);
    assert.deepEqual(events.splice(0), [3]);
  });
  await context.test('is reported as failing', () => {
    context.mock.timers.tick(10_000);
    assert.match(String(events.splice(0)), /is still running although its signal is aborted/);
  });
  await context.test('runs for the current term once its earlier run has ended', async () => {
    hanging.resolve();
    await turns();
    context.mock.timers.tick(10_000);
    assert.deepEqual(events, [4]);
  });
});
