/** Tests which members a scribe reports as taken off its list of peers. */
import assert from 'node:assert/strict';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { Alarms } from '../../../src/base/alarms/alarms.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { DelistedMembers } from '../../../src/node/scribe/delisted-members.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';

const root = temporaryDirectory();
const members = (names: string) =>
  [...names].map((name) => ({ scribeId: name, storageUuid: name, address: name.toLowerCase() }));
const open = (name: string): DelistedMembers => {
  mkdirSync(join(root, name), { recursive: true });
  return new DelistedMembers(join(root, name), new Alarms(silentLogger));
};

test('a member counts as delisted from when it leaves the list until it is listed again', () => {
  const delisted = open('relisted');
  const lists = ['abc', 'ab', 'abd', 'abc'];
  assert.deepEqual(
    lists.map((list) => delisted.update([...list], members('bc')).join()),
    ['', 'c', 'c', ''],
  );
});

test('a member that was never listed is not delisted, even at the address of a delisted member', () => {
  const delisted = open('never');
  delisted.update([...'abc'], members('bc'));
  assert.deepEqual(delisted.update([...'ab'], members('bcd')), ['c']);
  assert.deepEqual(delisted.update([...'ab'], members('bCd')), []);
});

test('the earlier list is remembered across a restart', async () => {
  open('restart').update([...'abc'], members('bc'));
  const isSaved = async () => readFileSync(join(root, 'restart', 'peers'), { flag: 'a+' }).includes('\n') || undefined;
  await until('the list to be saved', isSaved);
  assert.deepEqual(open('restart').update([...'ab'], members('bc')), ['c']);
});

test('a torn file delists nobody', () => {
  const delisted = open('torn');
  writeFileSync(join(root, 'torn', 'peers'), '{"peers":["a","b","c"],"del');
  assert.deepEqual(delisted.update([...'ab'], members('bc')), []);
});
