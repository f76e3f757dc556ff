/** Tests the pure decisions about disks that move or are lost, and about peers that come from a DNS name. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ScribeMember } from '../../../src/core/types.ts';
import type { ScribeStatus } from '../../../src/net/status/status.ts';
import { type Answer, answerOf, nextStep, whyFounderMissing } from '../../../src/ops/bootstrap/forming.ts';
import { whyLost } from '../../../src/ops/bootstrap/lost-disks.ts';
import { isIdFree } from '../../../src/ops/bootstrap/naming.ts';
import { PeerName } from '../../../src/ops/bootstrap/peer-name.ts';

const member = (id: string, at = id): ScribeMember => ({ scribeId: id, storageUuid: `disk-${id}`, address: `${at}:1` });
const scribes = [member('a'), member('b'), member('c')];
const formatted = (id: string, at = id): Answer => ({ ...member(id, at), kind: 'formatted', clusterId: 'old' });
const silent = (id: string): Answer => ({ ...member(id), kind: 'silent', why: 'down' });
const blankDisk = (id: string) => ({ storageUuid: `disk-${id}`, sinceMillis: 0, bootstrapPromises: [] });
const blank = (id: string): Answer => answerOf(member(id), blankDisk(id));

test('a blank disk keeps the id of its address only if no other disk can have that id', () => {
  const moved = [member('a', 'd'), member('b'), member('c')];
  const cases: readonly (readonly [string, Answer[], ScribeMember[], boolean])[] = [
    ['its former disk is lost', [formatted('b'), formatted('c')], scribes, true],
    ['no member has the id', [formatted('b'), silent('c')], scribes.slice(1), true],
    ['the member answers elsewhere', [formatted('a', 'b'), formatted('c')], scribes, false],
    ['the member has moved, and is down', [formatted('b'), formatted('c')], moved, false],
    ['the member may have moved to a silent peer', [silent('b'), formatted('c')], scribes, false],
  ];
  for (const [name, answers, members, isFree] of cases)
    assert.equal(isIdFree(member('a'), answers, { scribes: members }, true), isFree, name);
  assert.equal(isIdFree(member('a'), [formatted('b')], { scribes }, false), false, 'the list is incomplete');
});

test('disks count as lost only where new disks have taken their places', () => {
  const met = (id: string, at: string) => {
    const isOld = scribes.some(({ scribeId }) => scribeId === id);
    const configuration = isOld ? { index: 1, scribes } : { index: 0, scribes: [] };
    const status = { ...member(id, at), configuration, state: isOld ? 'ok' : 'not-member' } as unknown as ScribeStatus;
    return { address: status.address, status };
  };
  const lost = (isEverybody: boolean, ...places: string[]) =>
    whyLost(
      places.map(([id, at]) => met(id!, at!)),
      isEverybody,
    ) ?? 'nothing';
  assert.match(lost(true, 'aa', 'xb', 'yc'), /^the disks of b, c are lost/);
  assert.match(lost(true, 'aa', 'xx', 'yy'), /^the disks of b, c are lost/);
  assert.match(lost(true, 'xa', 'yb', 'zc'), /^the disks of all members are lost/);
  assert.equal(lost(false, 'xa', 'yb'), 'nothing', 'the silent peer may have its disk');
  assert.equal(lost(false, 'ab', 'xc'), 'nothing', 'b may have exchanged its address with a');
  assert.equal(lost(true, 'aa', 'bb', 'xc'), 'nothing', 'a quorum is left');
});

test('a removed scribe does not count as a new disk that has taken the place of a voter', () => {
  const configuration = { index: 2, scribes: scribes.slice(0, 1) };
  const status = { ...scribes[1], configuration, state: 'removed' } as unknown as ScribeStatus;
  assert.equal(whyLost([{ address: status.address, status }], true), null);
});

/** Returns a name of three peers after these answers. Each letter is an address, and null is a failure. */
async function nameAfter(...answers: readonly (string | null)[]): Promise<PeerName> {
  let next: string | null = null;
  const name = new PeerName('peers:1', 3, async () => [...(next ?? assert.fail('no name server'))]);
  for (next of answers) await name.refresh();
  return name;
}

test('a DNS answer with too few addresses, or a failure, drops nobody from the list', async () => {
  for (const answer of ['ab', '', null]) {
    assert.deepEqual((await nameAfter('abc', answer)).listed([]), [...'abc']);
    assert.deepEqual((await nameAfter(answer)).listed([...'abc']), [...'abc']);
  }
});

test('the list follows a DNS answer with the expected number of addresses, or with more', async () => {
  assert.deepEqual((await nameAfter('abc', 'dcba')).listed([...'abc']), [...'abcd']);
  assert.deepEqual((await nameAfter('abc', 'abcd', 'bcd')).listed([...'abcd']), [...'bcd']);
});

test('a failed look-up keeps the addresses at which to look for peers', async () => {
  assert.deepEqual((await nameAfter('abc', null)).addresses, [...'abc']);
});

test('only a DNS answer with exactly the expected number of addresses forms a cluster', async () => {
  const stepAfter = async (...answers: (string | null)[]) => {
    const { addresses, whyNotExact } = await nameAfter(...answers);
    return nextStep(blankDisk('a'), addresses.map(blank), { whyNotForm: whyNotExact, unlisted: [] }).kind;
  };
  assert.equal(await stepAfter('abc'), 'promise');
  for (const answer of ['a', 'ab', 'abcd', null]) assert.equal(await stepAfter('abc', answer), 'wait');
});

test('a blank scribe forms no cluster beside a scribe that has dropped out of the DNS name', async () => {
  assert.deepEqual((await nameAfter('abd', 'abc')).former, ['d']);
  const stepBeside = (former: Answer) =>
    nextStep(blankDisk('a'), [...'abc'].map(blank), { whyNotForm: null, unlisted: [former] }).kind;
  assert.equal(stepBeside(blank('d')), 'wait');
  assert.equal(stepBeside(formatted('d')), 'join');
  assert.equal(stepBeside(silent('d')), 'promise');
});

test('a new cluster waits for its founders, whoever else the DNS name lists by now', () => {
  assert.match(whyFounderMissing(scribes, [member('a'), member('b'), member('x')]) ?? '', /from c:1$/);
  assert.equal(whyFounderMissing(scribes, [member('a'), member('b', 'y'), member('x', 'c')]), null);
  assert.notEqual(whyFounderMissing([], [member('x')]), null);
});
