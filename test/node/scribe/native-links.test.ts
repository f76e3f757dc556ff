/**
 * Tests native links on real sockets. At the scribe's end, the fast path's thread takes appends. At the leader's end,
 * the addon holds replies back until they make a quorum.
 */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { selectTransport } from '../../../src/net/links/transport/select.ts';
import { Sender } from '../../../src/net/links/transport/ws-library.ts';
import { collectGarbage } from '../../../src/node/machine/memory/collect-garbage.ts';
import type { Journal } from '../../../src/storage/journal.ts';
import { CLUSTER_SUBLOG } from '../../../src/storage/journal-types.ts';
import { decodeBatches } from '../../../src/wire/batch/batch.ts';
import { PING } from '../../../src/wire/frame.ts';
import { decodeMessage, encodeMessage } from '../../../src/wire/message.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { dial, type End, rawUpgraded, Server } from '../../net/links/ends.ts';
import { freshJournal, makeBatch, TestJournal } from '../../storage/temporary.ts';

const LEADER = { term: 1, incarnation: 'a'.repeat(32), round: 0, leaseMillis: 0 };
const HOUR_MILLIS = 3_600_000;

function append(index: number): Uint8Array {
  const batches = decodeBatches(makeBatch({ firstIndex: index }));
  const rest = { prev: { index: index - 1, term: 1 }, commit: 1, echo: false, leaderTimeoutMillis: 300 };
  return encodeMessage({ kind: 'append', ...LEADER, ...rest, batches });
}

const reply = (index: number, round = 0): Uint8Array =>
  encodeMessage({ kind: 'appendReply', ...LEADER, round, durable: { index, term: 1 }, conflict: null, fsyncMicros: 5 });

function durableIn(frame: Uint8Array | undefined): number {
  const message = frame === undefined ? null : decodeMessage(frame);
  return message?.kind === 'appendReply' ? message.durable.index : 0;
}

/** Connects one leader to `count` scribes, and returns both ends of each link. */
async function connect(context: TestContext, count: number): Promise<{ readonly leader: End; readonly scribe: End }[]> {
  const server = await Server.start(await selectTransport('auto', undefined, 'scribe'));
  const transport = await selectTransport('auto', undefined, 'worker');
  context.after(() => server.listener.close());
  const links = [];
  for (let at = 0; at < count; at++)
    links.push({ leader: await dial(transport, server.address), scribe: await server.next(at) });
  return links;
}

async function granted(context: TestContext) {
  const { leader, scribe } = (await connect(context, 1))[0]!;
  return { leader, scribe, journal: await lend(context, scribe) };
}

async function lend(context: TestContext, scribe: End): Promise<Journal> {
  const { journal } = await freshJournal(temporaryDirectory(), { genesis: [makeBatch({ firstIndex: 1 })] });
  context.after(() => journal.close());
  const grant = { ...LEADER, tail: 1, durable: 1, acknowledged: 1, commit: 1, fsyncMicros: 0, maxLeaseMillis: 0 };
  const revoke = (): void => void journal.revokeFastPath();
  assert.ok(journal.grantFastPath(scribe.link!.native!, { ...grant, unfinished: [] }, HOUR_MILLIS, 0, revoke));
  return journal;
}

test('the fast path stores and answers appends while the event loop is blocked', async (context) => {
  const { leader, scribe, journal } = await granted(context);
  for (let index = 2; index <= 20; index++) {
    leader.link!.send(append(index));
    while (journal.renewFastPath(HOUR_MILLIS, 0)!.acknowledged < index);
  }
  await leader.until(({ frames }) => durableIn(frames.at(-1)) === 20);
  assert.deepEqual(scribe.frames, []);
  assert.equal(decodeBatches(await journal.read(CLUSTER_SUBLOG, 2, 2 ** 20)).length, 19);
});

test("a frame that is not an append ends the fast path's grant, and later frames stay in order", async (context) => {
  const { leader, scribe, journal } = await granted(context);
  const frames = [append(2), PING, append(3)].map((frame) => Buffer.from(frame));
  for (const frame of frames) leader.link!.send(frame);
  await scribe.frameCount(2);
  assert.deepEqual(scribe.frames, frames.slice(1));
  assert.equal(journal.sublog(CLUSTER_SUBLOG).tail.index, 2);
});

test('the fast path takes no append after its grant expires, so a hung scribe stops answering', async (context) => {
  const { leader, scribe, journal } = await granted(context);
  journal.renewFastPath(0, 0);
  leader.link!.send(append(2));
  await scribe.frameCount(1);
  assert.equal(journal.sublog(CLUSTER_SUBLOG).tail.index, 1);
});

test('N19: the fast path hands a stalled message to the event loop, which sees its first part', async (context) => {
  const server = await Server.start(await selectTransport('auto', undefined, 'scribe'));
  const leader = await rawUpgraded(server.listener.port);
  context.after(() => leader.destroy() && server.listener.close());
  const scribe = await server.next();
  await lend(context, scribe);
  const frame = Buffer.concat(
    Sender.frame(append(2), { opcode: 2, fin: true, mask: true, generateMask: (mask) => mask.fill(0), readOnly: true }),
  );
  leader.write(frame.subarray(0, 50));
  await new Promise<void>((heard) => (scribe.partial = heard));
  leader.write(frame.subarray(50));
  await scribe.frameCount(1);
});

test('the addon keeps neither links nor a journal alive once they are closed', async () => {
  const use = async (): Promise<WeakRef<object>[]> => {
    const transport = await selectTransport('auto', undefined, 'scribe');
    const server = await Server.start(transport);
    const leader = await dial(transport, server.address);
    await Promise.all([server.listener.close(), leader.untilClosed()]);
    const directory = temporaryDirectory();
    await (await freshJournal(directory)).journal.close();
    const { journal }: TestJournal = await TestJournal.open(directory, { onDamage: () => void journal.damage() });
    await journal.close();
    return [new WeakRef(transport.nativeLinks!), new WeakRef(journal)];
  };
  const used = await use();
  for (let round = 0; used.some((it) => it.deref() !== undefined); round++) {
    assert.ok(round < 20, `alive: ${used.map((it) => it.deref()?.constructor.name)}`);
    await new Promise(setImmediate);
    collectGarbage();
  }
});

test('a leader skips replies that a newer one replaces, except around the start of a round', async (context) => {
  const links = await connect(context, 3);
  const { leader, scribe } = links[0]!;
  leader.link!.native!.links.awaitQuorum(2, 1);
  // All replies are in the socket before the leader reads. They make no quorum, so a timer delivers the last one.
  for (const frame of [reply(1), reply(2), reply(3), reply(4, 1), reply(5, 1), reply(6, 1)]) scribe.link!.send(frame);
  await leader.until(({ frames }) => durableIn(frames.at(-1)) === 6);
  assert.deepEqual(leader.frames.map(durableIn), [1, 3, 4, 6]);
});

test('replies that make a quorum reach the leader in one turn of its event loop', async (context) => {
  const links = await connect(context, 2);
  for (const { scribe } of links) scribe.link!.send(reply(1));
  for (const { leader } of links) await leader.frameCount(1);
  links[0]!.leader.link!.native!.links.awaitQuorum(2, 1);
  const seen: number[] = [];
  const count = (): number => seen.push(links.filter(({ leader }) => leader.frames.length === 2).length);
  for (const { leader } of links) leader.onFrame = () => process.nextTick(count);
  for (const { scribe } of links) scribe.link!.send(reply(2));
  for (const { leader } of links) await leader.frameCount(2);
  assert.deepEqual(seen, [2, 2]);
});
