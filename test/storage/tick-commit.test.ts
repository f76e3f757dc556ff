/** Tests the outcomes that `TickCommit` reports when the journal refuses appends or fails, using a fake journal. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ScriptoriumError } from '../../src/base/errors.ts';
import type { Journal } from '../../src/storage/journal.ts';
import { type Appender, type Resolve, TickCommit } from '../../src/storage/tick-commit.ts';

/** A fake journal that accepts every append, unless `refusal` is set to an error to throw. */
class PlayedJournal {
  refusal: ScriptoriumError | null = null;
  lastWriteSequence = 0;

  finishAndAppend(): number {
    if (this.refusal !== null) throw this.refusal;
    this.lastWriteSequence += 1;
    return this.lastWriteSequence;
  }

  flush(): void {}
}

function play(): { journal: PlayedJournal; commit: TickCommit; log: Appender; durable: number[] } {
  const journal = new PlayedJournal();
  const durable: number[] = [];
  const log = {
    sublog: 0,
    nextIndex: 1,
    durableThrough: (index: number) => durable.push(index),
    refused: (resolve: Resolve, error: Error) => resolve(Promise.reject(error)),
  };
  return { journal, commit: new TickCommit(() => journal as unknown as Journal, 1 << 20), log, durable };
}

const entry = Buffer.from('entry');
const append = (commit: TickCommit, log: Appender, entries = [entry]): Promise<number> =>
  new Promise((resolve) => commit.append(log, entries, entries.length, resolve));
const endOfTurn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

test('S27: appends that the journal refuses are not executed, and later appends reuse their indexes', async () => {
  const { journal, commit, log, durable } = play();
  const first = append(commit, log);
  await endOfTurn();
  journal.refusal = new ScriptoriumError('NO_SPACE', 'the disk is full');
  const refused = [append(commit, log), append(commit, log, [entry, entry])];
  for (const each of refused) await assert.rejects(each, { code: 'NO_SPACE', outcome: 'not-executed' });
  journal.refusal = null;
  const next = append(commit, log);
  await endOfTurn();
  commit.durable(journal.lastWriteSequence);
  assert.deepEqual([await first, await next], [1, 2]);
  assert.deepEqual(durable.at(-1), 2);
  assert.equal(commit.pendingBytes, 0);
});

test('S27: appends that wait for space are rejected with an unknown outcome, and keep their indexes', async () => {
  const { journal, commit, log, durable } = play();
  const handed = [append(commit, log), append(commit, log)];
  await endOfTurn();
  const waiting = commit.whenDurable(journal.lastWriteSequence);
  commit.rejectBlocked(new ScriptoriumError('NO_SPACE', 'the disk is full'));
  for (const each of [...handed, waiting]) await assert.rejects(each, { code: 'NO_SPACE', outcome: 'unknown' });
  assert.ok(commit.pendingBytes > 0);
  const next = append(commit, log);
  await endOfTurn();
  commit.durable(journal.lastWriteSequence);
  assert.equal(await next, 3);
  assert.deepEqual(durable, [1, 2, 3]);
  assert.equal(commit.pendingBytes, 0);
});

test('S27: nothing waits behind records that wait for space, even if an earlier record becomes durable', async () => {
  const { commit, log } = play();
  const handed = [1, 2].map(() => append(commit, log, Array(150_000).fill(entry)));
  assert.equal(commit.hasRoom, false);
  commit.rejectBlocked(new ScriptoriumError('NO_SPACE', 'the disk is full'));
  commit.durable(1);
  let isSettled = false;
  commit.afterSettled(() => (isSettled = true));
  assert.deepEqual([commit.hasRoom, isSettled], [true, true]);
  for (const each of handed) await assert.rejects(each, { code: 'NO_SPACE' });
});

test('S24: a journal failure gives submitted appends an unknown outcome, and all others not-executed', async () => {
  const { journal, commit, log, durable } = play();
  const handed = append(commit, log);
  await endOfTurn();
  const waiting = commit.whenDurable(journal.lastWriteSequence);
  const failure = new ScriptoriumError('JOURNAL_FAILED', 'fdatasync: input/output error');
  journal.refusal = failure;
  const begun = append(commit, log);
  commit.fail(failure);
  await assert.rejects(begun, { code: 'JOURNAL_FAILED', outcome: 'not-executed' });
  await assert.rejects(handed, { code: 'JOURNAL_FAILED', outcome: 'unknown' });
  await assert.rejects(waiting, { code: 'JOURNAL_FAILED', outcome: 'unknown' });
  assert.deepEqual([commit.refusal?.code, commit.refusal?.outcome], ['JOURNAL_FAILED', 'not-executed']);
  assert.deepEqual(durable, []);
});
