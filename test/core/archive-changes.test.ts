/** The archive is part of the configuration: one entry changes it, and no other change does. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { type MembershipChange, nextStep, planChange } from '../../src/core/membership.ts';
import type { Configuration } from '../../src/core/types.ts';

const member = (name: string) => ({ scribeId: name, storageUuid: name.repeat(32), address: `${name}:1` });
const scribes = ['a', 'b', 'c'].map(member);
const archive = { url: '/archive', retentionDays: 7 };

function stepsOf(from: Configuration, change: MembershipChange): Configuration[] {
  const plan = planChange(from, change);
  const steps = [];
  for (let next = plan.kind === 'append' ? plan.configuration : null; next !== null; next = nextStep(next, () => true))
    steps.push(next);
  return steps;
}

describe('the archive in the configuration', () => {
  it('is set and turned off by one entry each, and by none if it is so already', () => {
    assert.deepEqual(stepsOf({ scribes }, { kind: 'archive', archive }), [{ scribes, archive }]);
    assert.deepEqual(stepsOf({ scribes, archive }, { kind: 'archive', archive: null }), [
      { scribes, hadArchive: true },
    ]);
    assert.deepEqual(planChange({ scribes, archive }, { kind: 'archive', archive }), { kind: 'same' });
    assert.deepEqual(planChange({ scribes }, { kind: 'archive', archive: null }), { kind: 'same' });
  });

  it('is not changed while the members are', () => {
    assert.equal(planChange({ scribes, outgoing: { scribes } }, { kind: 'archive', archive }).kind, 'refused');
  });

  it('outlasts each step of each other change', () => {
    const joining = { scribes, target: { scribes: [...scribes, member('d')] } };
    const changes: readonly (readonly [Configuration, MembershipChange])[] = [
      [{ scribes }, { kind: 'add', member: member('d') }],
      [{ scribes }, { kind: 'remove', scribeId: 'a' }],
      [{ scribes }, { kind: 'replace', scribeId: 'a', member: member('d') }],
      [{ scribes }, { kind: 'replace', scribeId: 'a', member: { ...member('a'), address: 'a:2' } }],
      [{ scribes }, { kind: 'quorums', quorums: { commit: 1, vote: 3 } }],
      [joining, { kind: 'remove', scribeId: 'd' }],
    ];
    for (const kept of [{ archive }, { hadArchive: true } as const])
      for (const [from, change] of changes) {
        const steps = stepsOf(from, change);
        assert.notEqual(steps.length, 0);
        assert.deepEqual(
          stepsOf({ ...from, ...kept }, change),
          steps.map((step) => ({ ...step, ...kept })),
        );
      }
  });
});
