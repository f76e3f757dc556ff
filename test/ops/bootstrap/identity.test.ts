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

test('a quorum counts as lost only if not even the silent hosts could complete it', () => {
  /** Each place is a disk and its address. The disks a, b and c are the voters, and a capital letter has a leader. */
  const lost = (silentCount: number, ...places: string[]) => {
    const met = places.map(([disk = '', at]) => {
      const id = disk.toLowerCase();
      const configuration = 'abc'.includes(id) ? { index: 1, scribes } : { index: 0, scribes: [] };
      const status = { ...member(id, at), configuration, leader: id === disk ? null : {}, notReady: null };
      return { address: status.address, status: status as unknown as ScribeStatus };
    });
    return whyLost({ met, silentCount }) ?? 'nothing';
  };
  assert.match(lost(0, 'aa', 'xb', 'yc'), /^the disks of b, c are lost/);
  assert.equal(lost(0, 'aa', 'bb', 'xc'), 'nothing', 'a quorum is left');
  assert.equal(lost(2, 'aa', 'xx', 'yy'), 'nothing', 'the hosts of b and c may only be cut off');
  assert.equal(lost(1, 'ab', 'xc'), 'nothing', 'b may have exchanged its address with a');
  assert.equal(lost(0, 'xa', 'yb', 'zc'), 'nothing', 'the voters may be hosts that nobody here knows of');
  assert.equal(lost(0, 'aa', 'Xb', 'yc'), 'nothing', 'a scribe has a leader');
});

/** Returns a name of three peers after these answers. Each letter is an address, and null is a failure. */
async function nameAfter(...answers: readonly (string | null)[]): Promise<PeerName> {
  let next: string | null = null;
  const name = new PeerName('peers:1', 3, async () => [...(next ?? assert.fail('no name server'))]);
  for (next of answers) await name.refresh();
  return name;
}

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
