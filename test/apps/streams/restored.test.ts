/**
 * Tests what readers and writers of streams see after a restore that lost records. `LocalLogs` simulates the restore;
 * the whole-system simulation covers chains of real restores.
 */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { encodeOperation } from '../../../src/apps/logs/format/operations.ts';
import { TIER_OPERATION } from '../../../src/apps/logs/format/tiers.ts';
import { localStreams, TEXT } from './local-streams.ts';

/** Creates the stream `s` with the records a, b and c, and restores it from a backup that has only a and b. */
async function restored(context: TestContext, holds = false) {
  const { local, ask } = await localStreams(context);
  const log = local.logs.log('s');
  const post = async (text: string) => {
    const { offset } = await ask('POST', 's', TEXT, text);
    const { logId, lastIndex: index } = await log.status();
    return { offset, log: 's', logId, index };
  };
  await ask('PUT', 's', TEXT, 'a');
  const kept = await post('b');
  const restore = local.backUp();
  const lost = await post('c');
  restore(holds);
  return { local, ask, log, post, kept, lost };
}

test('an offset is valid after a restore only up to the restored end', async (context) => {
  const { ask, kept, lost } = await restored(context);
  assert.equal((await ask('HEAD', 's')).offset, kept.offset);
  assert.equal((await ask('GET', `s?offset=${lost.offset}&live=long-poll`)).status, 410);
  const waiting = ask('GET', `s?offset=${kept.offset}&live=long-poll`);
  const { offset } = await ask('POST', 's', { ...TEXT, 'if-match': kept.offset }, 'C');
  assert.deepEqual([(await waiting).text, (await waiting).offset], ['C', offset]);
  assert.ok(kept.offset < offset, 'offsets sort as text across epochs');
  assert.match((await ask('GET', `s?offset=${lost.offset}`)).text, new RegExp(`restore has lost .* ${kept.offset}`));
  assert.equal((await ask('POST', 's', { ...TEXT, 'if-match': lost.offset }, 'd')).status, 412);
});

test('a fork accepts the offsets of every epoch it shares, even without its source', async (context) => {
  const { local, ask, post, kept, lost } = await restored(context);
  const shared = await post('C');
  const later = await post('D');
  const forkAt = ({ offset }: typeof kept) =>
    ask('PUT', 'fork', { 'stream-forked-from': '/v1/stream/s', 'stream-fork-offset': offset });
  assert.deepEqual([(await forkAt(lost)).status, (await forkAt(shared)).status], [400, 201]);
  await ask('POST', 'fork', TEXT, 'x');
  await ask('DELETE', 's');
  local.backUp()();
  const statusAt = async ({ offset }: typeof kept) => (await ask('GET', `fork?offset=${offset}`)).status;
  assert.deepEqual(await Promise.all([kept, shared, lost, later].map(statusAt)), [200, 200, 410, 410]);
});

test('after a restore', async (context) => {
  const { local, log, post, kept, lost } = await restored(context);
  const followers = [log.follow({ after: kept }), local.logs.follow({ after: [kept] })];
  await context.test('a follower resumes after a record that was kept', async () => {
    for (const text of ['C', 'D']) {
      const waiting = followers.map((follower) => follower.next());
      const { logId, index } = await post(text);
      for (const { value } of await Promise.all(waiting))
        assert.deepEqual([value?.logId, value?.index], [logId, index]);
    }
  });
  await context.test('a follower cannot resume after a record that was lost', async () => {
    const refusal = { code: 'LOG_DELETED', message: /restored up to record 2/ };
    await assert.rejects(log.follow({ after: lost }).next(), refusal);
    await assert.rejects(local.logs.follow({ after: [lost] }).next(), refusal);
  });
  await context.test('a follower with onGap continues past a lost record', async () => {
    await log.truncatePrefix(3);
    const onGap = context.mock.fn();
    const { value } = await local.logs.follow({ after: [lost], onGap }).next();
    assert.deepEqual([value?.index, onGap.mock.callCount()], [4, 1]);
  });
  await context.test('a read refuses an invalid `after`', () => {
    for (const options of [
      { after: kept, from: 3 },
      { after: { ...kept, log: 't' } },
      { after: { ...kept, logId: 0 } },
    ])
      assert.throws(() => log.read(options), { code: 'BAD_OPTION' });
  });
});

test('a change is refused if it is based on a record that a restore has lost', async (context) => {
  const { log, post, kept, lost } = await restored(context);
  await post('C');
  const changes = [
    (basedOn: typeof kept) => log.append(Buffer.from('d'), { at: 4, basedOn }),
    (basedOn: typeof kept) => log.append(Buffer.alloc(100_000), { at: 5, basedOn }),
    (basedOn: typeof kept) => log.truncatePrefix(3, { basedOn }),
    (basedOn: typeof kept) => log.setRetention({ maxBytes: 1 }, { basedOn }),
    (basedOn: typeof kept) => log.delete({ basedOn }),
  ];
  for (const change of changes) {
    const before = await log.status();
    await assert.rejects(change(lost), { code: 'LOG_DELETED', outcome: 'not-executed' });
    assert.deepEqual(await log.status(), before);
    await change(kept);
    assert.notDeepEqual(await log.status(), before);
  }
});

test('the hold of a restore blocks a trim that the leader planned earlier', async (context) => {
  const { local, log, kept } = await restored(context, true);
  const place = { firstIndex: 3, dataBlob: 0, offset: 0, skip: 0, oldestMillis: 0 };
  const cut = encodeOperation({ kind: TIER_OPERATION.cut, log: 's', id: kept.logId, retention: {}, ...place });
  local.apply(cut);
  assert.equal((await log.status()).firstIndex, 1);
  await local.logs.releaseHold();
  local.apply(cut);
  assert.equal((await log.status()).firstIndex, 3);
});
