/**
 * Tests the checksum of results, which is part of the state hash. The checksum must leave out what differs between
 * versions of Node.js, such as the text of an error.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeCalls, TYPED_COMMAND } from '../../../src/apps/typed/format/calls.ts';
import { encodeValue } from '../../../src/apps/typed/values/index.ts';
import { runAll } from '../../../src/base/steps.ts';
import { CrashLocation } from '../../../src/node/machine/crash-location.ts';
import { Runner } from '../../../src/node/machine/runner.ts';
import { EntryWriter } from '../../../src/wire/batch/entries.ts';
import { batch, startHost } from './hosts.ts';

/** Returns a runner whose state machine has returned these strings and thrown these errors, in order. */
function runnerAfter(...results: (string | Error)[]): Runner {
  const { section, ...place } = batch(1, ...results.map(() => ''));
  const apply = (): Uint8Array => {
    const result = results.shift();
    if (typeof result !== 'string') throw result;
    return Buffer.from(result);
  };
  const runner = new Runner({ apply, read: (query) => query }, new CrashLocation());
  runner.apply({ kind: 'apply', run: 1, batches: [{ ...place, sectionBytes: section!.length }], bytes: section! });
  return runner;
}

const checksumOf = (...results: (string | Error)[]): number => runnerAfter(...results).stateHash().results;

test('the checksum restarts at the first mark that names a version of Node.js, and not at later marks', () => {
  const afterMark = (result: string, nodeMajor: number): number => {
    const runner = Object.assign(runnerAfter(result), { nodeMajor });
    const mark = { ...batch(2, ''), sectionBytes: null, nodeMajor: 24 };
    runner.apply({ kind: 'apply', run: 2, batches: [mark], bytes: new Uint8Array(0) });
    return runner.stateHash().results;
  };
  assert.equal(afterMark('a', 0), afterMark('b', 0));
  assert.notEqual(afterMark('a', 20), afterMark('b', 20));
});

test("the checksum covers a thrown error's code and position, but not its message", () => {
  const error = new SyntaxError('Unexpected token');
  const checksum = checksumOf('a', error, 'b');
  assert.equal(checksumOf('a', new SyntaxError('Expected a name at line 1'), 'b'), checksum);
  assert.notEqual(checksumOf('x', error, 'b'), checksum);
  assert.notEqual(checksumOf('a', error, 'x'), checksum);
  assert.notEqual(checksumOf('a', 'b', error), checksum);
  assert.notEqual(checksumOf('a', Object.assign(error, { code: 'TAKEN' }), 'b'), checksum);
});

test('the state hash shows that a typed command failed, but not the message', async () => {
  const stateHashAfter = async (text: string) => {
    const host = await startHost({ module: new URL('./machines/coins.js', import.meta.url) });
    const writer = new EntryWriter();
    writer.append(encodeCalls(TYPED_COMMAND.calls, [{ name: 'parse', key: '', input: encodeValue(text) }]));
    await host.apply([{ ...batch(1), ...writer.take() }]);
    return await host.stateHash();
  };
  const [failed, reworded, passed] = await Promise.all(['{"a":1,}', '', '1'].map(stateHashAfter));
  assert.deepEqual(reworded, failed);
  assert.notDeepEqual(passed, failed);
});

test('a restore that precedes the naming of the code reaches that code, whichever code a worker was started with', () => {
  const newMachine = () => {
    const marks: number[] = [];
    const clusterRestored = (_: unknown, { index }: { index: number }): void => void marks.push(index);
    return { apply: () => undefined, read: (query: Uint8Array) => query, clusterRestored, digest: () => marks.join() };
  };
  const runner = new Runner(newMachine(), new CrashLocation());
  const mark = { ...batch(1, ''), sectionBytes: null, restored: { lastIndex: 0, holds: true } };
  runner.apply({ kind: 'apply', run: 1, batches: [mark], bytes: new Uint8Array(0) });
  assert.equal(runner.stateHash().digest, '1');
  runAll(runner.upgrading(newMachine(), true));
  assert.equal(runner.stateHash().digest, '1');
});
