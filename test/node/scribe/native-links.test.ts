/**
 * Tests native links on real sockets. At the scribe's end, the fast path's thread takes appends. At the leader's end,
 * the addon holds replies back until they make a quorum.
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { type TestContext, test } from 'node:test';
import type { Message } from '../../../src/core/messages.ts';
import { selectTransport } from '../../../src/net/links/transport/select.ts';
import { SocketLink } from '../../../src/net/links/transport/socket-link.ts';
import { Sender } from '../../../src/net/links/transport/ws-library.ts';
import { collectGarbage } from '../../../src/node/machine/memory/collect-garbage.ts';
import type { Journal } from '../../../src/storage/journal.ts';
import { CLUSTER_SUBLOG } from '../../../src/storage/journal-types.ts';
import { decodeBatches } from '../../../src/wire/batch/batch.ts';
import { PING } from '../../../src/wire/frame.ts';
import { decodeMessage, encodeMessage } from '../../../src/wire/message.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { dial, type End, rawUpgraded, Server } from '../../net/links/ends.ts';
import { LinkNode } from '../../net/links/link-nodes.ts';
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
  grantTo(journal, CLUSTER_SUBLOG, scribe);
  return journal;
}

/** Starts the fast path for a log that has one durable entry. */
function grantTo(journal: Journal, sublog: number, scribe: End): void {
  const grant = {
    ...LEADER,
    tail: 1,
    durable: 1,
    acknowledged: 1,
    commit: 1,
    savedCommit: 1,
    fsyncMicros: 0,
    maxLeaseMillis: 0,
  };
  const revoke = (): void => void journal.revokeFastPath(sublog);
  assert.ok(journal.grantFastPath(sublog, scribe.link!.native!, { ...grant, unfinished: [] }, HOUR_MILLIS, 0, revoke));
}

test('the fast path stores and answers appends while the event loop is blocked', async (context) => {
  const { leader, scribe, journal } = await granted(context);
  for (let index = 2; index <= 20; index++) {
    leader.link!.send(append(index));
    while (journal.renewFastPath(0, HOUR_MILLIS, 0)!.acknowledged < index);
  }
  await leader.until(({ frames }) => durableIn(frames.at(-1)) === 20);
  assert.deepEqual(scribe.frames, []);
  assert.equal(decodeBatches(await journal.read(CLUSTER_SUBLOG, 2, 2 ** 20)).length, 19);
});

test('a log whose grant has ended hears when its records are durable, though another log has a grant', async (context) => {
  const [first, second] = await connect(context, 2);
  const directory = temporaryDirectory();
  await (await freshJournal(directory)).journal.close();
  // Each block is delayed, so that the grant ends while its record is unfinished.
  const opened = await TestJournal.open(directory, { lingerMicros: 200_000 });
  const { journal } = opened;
  context.after(() => journal.close());
  journal.append(makeBatch({ firstIndex: 1 }), 5);
  await opened.durable(journal.append(makeBatch({ firstIndex: 1 }), 6));
  grantTo(journal, 5, first!.scribe);
  grantTo(journal, 6, second!.scribe);
  first!.leader.link!.send(append(2));
  while (journal.sublog(5).tail.index < 2);
  const { writes, durableWriteSequence } = journal.revokeFastPath(5)!;
  if (writes[0]!.writeSequence > durableWriteSequence) await opened.durable(writes[0]!.writeSequence);
  assert.deepEqual(Buffer.from(await journal.readUnstamped(5, 2, 1)), Buffer.from(makeBatch({ firstIndex: 2 })));
  second!.leader.link!.send(append(2));
  await second!.leader.until(({ frames }) => durableIn(frames.at(-1)) === 2);
  assert.deepEqual(second!.scribe.frames, []);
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
  journal.renewFastPath(0, 0, 0);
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

test('frames that are sent together arrive whole and in order, also if the socket takes only a part', async (context) => {
  const limits = { maxFrameBytes: 2 ** 20, maxOutboxBytes: 2 ** 26 };
  const server = await Server.start(await selectTransport('auto', undefined, 'scribe'), limits);
  context.after(() => server.listener.close());
  const leader = await dial(await selectTransport('auto', undefined, 'worker'), server.address, limits);
  const scribe = await server.next();
  const noise = randomBytes(2 ** 20);
  const framesOf = (count: number, bytes: number) =>
    Array.from({ length: count }, (_, turn) => noise.subarray(turn, turn + (turn % 2 === 0 ? bytes : 10)));
  // The first group needs several system calls, the second fills the socket, and the third waits behind it.
  const groups = [framesOf(150, 200), framesOf(60, 10 ** 6), framesOf(3, 70_000)];
  for (const frames of groups) SocketLink.sendTogether(leader.link!, frames);
  const sent = groups.flat();
  await scribe.frameCount(sent.length);
  assert.ok(sent.every((frame, turn) => frame.equals(scribe.frames[turn]!)));
});

test('corked appends wait for the end of the cork, and no other message overtakes them', async (context) => {
  const nodeOf = async (role: 'scribe' | 'worker', key: string) =>
    new LinkNode({ transport: await selectTransport('auto', undefined, role), role, key });
  const [scribe, worker] = [await nodeOf('scribe', 'aa'), await nodeOf('worker', 'bb')];
  context.after(() => Promise.all([scribe.links.close(), worker.links.close()]));
  worker.want(await scribe.listen());
  await Promise.all([worker.untilCount('up', 1), scribe.untilCount('up', 1)]);
  const [first, second, third, fourth] = [2, 3, 4, 5].map(
    (index) => ({ ...decodeMessage(append(index)), incarnation: worker.identity.key }) as Message,
  );
  const sends = context.mock.method(SocketLink, 'sendTogether');
  worker.links.cork();
  for (const message of [first!, second!]) worker.links.sendAll([{ to: scribe.key, message }]);
  assert.equal(sends.mock.callCount(), 0);
  worker.links.uncork();
  assert.equal(sends.mock.calls[0]!.arguments[1].length, 2);
  worker.links.cork();
  worker.links.sendAll([{ to: scribe.key, message: third! }]);
  worker.links.send(scribe.key, fourth!);
  await scribe.untilCount('message', 4);
  const indexes = scribe.events.flatMap((event) =>
    event.kind === 'message' && event.message.kind === 'append' ? event.message.prev.index + 1 : [],
  );
  assert.deepEqual(indexes, [2, 3, 4, 5]);
});
