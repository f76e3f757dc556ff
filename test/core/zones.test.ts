/**
 * Tests which layouts of scribes cannot survive the loss of a zone, and which changes make a layout worse. A layout is
 * written as one letter, the zone, for each scribe.
 */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { MembershipChange } from '../../src/core/membership.ts';
import { isCommitQuorum, isVoteQuorum, whyNotQuorums } from '../../src/core/quorum.ts';
import type { Configuration, Quorums } from '../../src/core/types.ts';
import { risksOf, whyWorse, type ZoneOf } from '../../src/core/zones.ts';

/** `-` has no label, and the zone of `?` is not known. */
const zoneOf: ZoneOf = ([letter]) => (letter === '?' ? undefined : letter === '-' ? null : letter);
const scribe = (letter: string, at: number) => ({ scribeId: `s${at}`, storageUuid: letter + at, address: `s:${at}` });
const layout = (letters: string, quorums?: Quorums): Configuration => ({
  scribes: [...letters].map(scribe),
  ...(quorums && { quorums }),
});
const add = (letter: string): MembershipChange => ({ kind: 'add', member: scribe(letter, 9) });
const remove = (at: number): MembershipChange => ({ kind: 'remove', scribeId: `s${at}` });
const replace = (at: number, letter: string): MembershipChange => ({
  kind: 'replace',
  scribeId: `s${at}`,
  member: scribe(letter, 9),
});

describe('zones', () => {
  test('the reported risks agree with the quorum rules, for every layout of five and all safe quorum sizes', () => {
    for (let number = 0; number < 3 ** 5; number++)
      for (let sizes = 0; sizes < 25; sizes++) {
        const quorums = { commit: 1 + (sizes % 5), vote: 1 + Math.floor(sizes / 5) };
        if (whyNotQuorums(quorums, 5) !== null) continue;
        const voters = layout(number.toString(3).padStart(5, '0'), quorums);
        for (const zone of '012') {
          const risk = risksOf(voters, zoneOf).find((one) => one.zone === zone);
          const isLeft = (uuid: string): boolean => zoneOf(uuid) !== zone;
          assert.equal(risk === undefined, isVoteQuorum(voters, isLeft) && isCommitQuorum(voters, isLeft));
          assert.equal(
            risk?.commitsAlone === true,
            isCommitQuorum(voters, (uuid) => !isLeft(uuid)),
          );
        }
      }
  });

  test('a change that makes the layout worse is reported with the reason', () => {
    for (const [letters, change, why] of [
      ['xyz', replace(2, 'x'), /without zone x \(s0, s9\), 1 of 3 .* in that zone only/],
      ['xyz', add('x'), /2 of 4 scribes are left: it takes 3 to commit and 3 to elect$/],
      ['xyz', remove(0), /1 of 2/],
      ['xxyz', remove(3), /in that zone only/],
      ['xxy', replace(2, 'x'), /0 of 3/],
      ['xy?', replace(2, 'x'), /zone x/],
      ['xyz', replace(2, '-'), /s9 has no zone/],
      ['xxyyz', { kind: 'quorums', quorums: { commit: 2, vote: 4 } }, /4 to elect, and acknowledged/],
    ] as const)
      assert.match(whyWorse(layout(letters), change, zoneOf) ?? '', why);
  });

  test('no reason is reported for a step that leaves a bad layout no worse, or for a layout without zones', () => {
    for (const [letters, change] of [
      ['xxx', add('y')],
      ['xxxy', add('z')],
      ['xxxyz', remove(0)],
      ['xxyz', remove(0)],
      ['xxyz', add('y')],
      ['xxy', replace(0, 'x')],
      ['xy?', replace(2, 'z')],
      ['---', remove(0)],
      ['--?', replace(2, '-')],
      ['x--', replace(2, '-')],
    ] as const)
      assert.equal(whyWorse(layout(letters), change, zoneOf), null, `${letters} ${JSON.stringify(change)}`);
  });
});
