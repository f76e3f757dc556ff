/** Mutants of membership: bugs in changes, in non-voters, and in handling lost or rolled-back disks (§7, R26, R28). */

import { seedsOf } from '../run.ts';
import { runForgottenNonVoter } from '../scenarios/forgotten-non-voter.ts';
import { runRolledBack } from '../scenarios/rolled-back.ts';
import type { Mutant } from './mutant.ts';

const runMembers = seedsOf('members');

export const MEMBERS_MUTANTS: readonly Mutant[] = [
  {
    name: 'a disk that went back in time goes on counting',
    rule: 'R26',
    caughtBy: 'commit-not-chosen',
    patches: [{ file: 'core/worker/leadership.js', find: 'this.#followers.fence(from);', replace: '' }],
    run: runRolledBack,
  },
  {
    name: 'joint with one majority: the new set decides alone before the change is committed',
    rule: '§7',
    caughtBy: 'commit-not-chosen',
    patches: [
      {
        file: 'core/quorum.js',
        find: 'configuration.outgoing === undefined ? [configuration] : [configuration, configuration.outgoing]',
        replace: '[configuration]',
      },
    ],
    run: runMembers,
  },
  {
    name: 'a change is appended before the one before is committed',
    rule: '§7',
    caughtBy: 'change-before-commit',
    patches: [
      {
        file: 'core/worker/reconfiguration.js',
        find: 'if (commit < this.#firstOfTerm || commit < id.index)',
        replace: 'if (commit < this.#firstOfTerm)',
      },
    ],
    run: runMembers,
  },
  {
    name: 'a change is appended before an entry of the term is committed',
    rule: '§7',
    caughtBy: 'change-before-commit',
    patches: [
      {
        file: 'core/worker/reconfiguration.js',
        find: 'if (commit < this.#firstOfTerm || commit < id.index)',
        replace: 'if (commit < id.index)',
      },
      { file: 'core/worker/reconfiguration.js', find: 'if (commit < this.#firstOfTerm) {', replace: 'if (false) {' },
    ],
    run: runMembers,
  },
  {
    name: 'an amnesiac scribe votes',
    rule: 'R26',
    caughtBy: 'vote-from-stranger',
    patches: [
      { file: 'core/scribe/core.js', find: 'storageOk: this.#membership.isMember', replace: 'storageOk: true' },
    ],
    run: runMembers,
  },
  {
    name: 'an amnesiac scribe acknowledges',
    rule: 'R26',
    caughtBy: 'acknowledged-by-stranger',
    patches: [{ file: 'core/scribe/core.js', find: 'if (!this.#membership.mayStore)', replace: 'if (false)' }],
    run: runMembers,
  },
  {
    name: 'who only catches up counts at once',
    rule: '§7',
    caughtBy: 'commit-not-chosen',
    patches: [
      {
        file: 'core/quorum.js',
        find: 'configuration.outgoing === undefined ? [configuration] : [configuration, configuration.outgoing]',
        replace:
          'configuration.outgoing === undefined ? [configuration.target ?? configuration] : [configuration, configuration.outgoing]',
      },
    ],
    run: runMembers,
  },
  {
    name: 'numbers are accepted of which a vote can just miss a commit',
    rule: 'R11',
    caughtBy: 'unsafe-quorums',
    patches: [{ file: 'core/quorum.js', find: 'if (vote + commit <= size)', replace: 'if (vote + commit < size)' }],
    run: runMembers,
  },
  {
    name: 'a leader calls a non-voter what its log calls one, without asking whether it leads still',
    rule: 'R26',
    caughtBy: 'acknowledged-by-stranger',
    patches: [
      {
        file: 'core/worker/followers.js',
        find: 'this.#unadmitted.set(key, number);',
        replace: 'this.#tellConfiguration(key);',
      },
    ],
    run: runForgottenNonVoter,
  },
  {
    name: 'a candidate does not hear of newer configurations',
    rule: 'R28',
    caughtBy: 'candidate-not-caught-up',
    patches: [
      {
        file: 'core/worker/election.js',
        find: 'if (this.#state.hearLog(reply.tail, reply.configuration)) {',
        replace: 'if (false) {',
      },
    ],
    run: runMembers,
  },
];

/** Bugs in moving a scribe to another address. They are listed apart because no transcript moves a scribe. */
export const MOVE_MUTANTS: readonly Mutant[] = [
  {
    name: 'another disk under the name of a scribe is taken for that scribe at another address',
    rule: 'R26',
    caughtBy: 'no-leader-after-heal',
    patches: [
      {
        file: 'core/membership.js',
        find: 'left.storageUuid === right.storageUuid && left.scribeId === right.scribeId',
        replace: 'left.scribeId === right.scribeId',
      },
    ],
    run: runMembers,
  },
];
