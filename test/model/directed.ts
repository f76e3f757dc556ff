/**
 * The start states of the model's searches. Most are situations in which replicated logs are known to have gone wrong.
 * Each situation is played on the real cores, so it is reachable. The scribes A, B, C (and D) take the first slots, and
 * the workers X and Y follow.
 */

import { scribeName } from './names.ts';
import type { Scope } from './scope.ts';
import { newScribe } from './scribe-part.ts';
import type { Bounds } from './setting.ts';
import type { Stage } from './stage.ts';

const A = 0;
const B = 1;
const C = 2;
const X = 3;
const Y = 4;
const THREE = { scribes: 3, workers: 2 };
/** Allows one more term, one more entry, and one tick of each worker. */
const MORE: Bounds = {
  term: 1,
  index: 1,
  crashes: 0,
  ticks: 1,
  commands: 0,
  reads: 0,
  covering: 'some',
};

const scope = (name: string, direct: (stage: Stage) => void, rest: Partial<Scope> = {}): Scope => ({
  name,
  cast: THREE,
  more: MORE,
  direct,
  ...rest,
});

/** X leads, everything is committed, and no message is in flight. */
function settled(stage: Stage): void {
  stage.elect(X, A, B);
  stage.exchange([A, B, C, X, Y]);
}

/** X leads, and its newest entry reaches only A. Y is then elected by B and C, so the logs diverge. */
function diverged(stage: Stage): void {
  settled(stage);
  stage.propose(X);
  stage.deliverAll(X, A);
  stage.lose(X, B, C, Y);
  stage.flush(A);
  stage.elect(Y, B, C);
  stage.loseAllExcept(Y);
}

/** Restarts a scribe on a different disk with the same name and uuid. The scribe's history is kept. */
function putDisk(stage: Stage, slot: number, tip: number, term: number): void {
  const blank = newScribe(stage.setting, slot, tip);
  const { accepted, votes, acknowledged } = stage.scribe(slot);
  Object.assign(stage.scribe(slot).disk, { ...blank.disk, term, votedFor: null });
  stage.crash(slot);
  Object.assign(stage.scribe(slot), { accepted, votes, acknowledged });
}

const member = (slot: number) => ({
  scribeId: scribeName(slot),
  storageUuid: scribeName(slot),
  address: scribeName(slot),
});
const FOUR = { cast: { scribes: 4, workers: 2 }, members: 3, alike: 2 };
const D = 3;
/** The workers' slots in a cluster of four scribes. */
const X4 = 4;
const Y4 = 5;

/** X has appended the change that replaces C with D. */
function changing(stage: Stage): void {
  stage.elect(X4, A, B);
  stage.exchange([A, B, C, D, X4, Y4]);
  stage.change(X4, { kind: 'replace', scribeId: scribeName(C), member: member(D) });
}

/** Like `changing`, but a majority has since confirmed X as leader, so X may tell D that it is a non-voter (R26). */
function confirmed(stage: Stage): void {
  changing(stage);
  stage.deliverAll(X4, A, B);
  stage.deliverAll(A, X4);
  stage.deliverAll(B, X4);
}

const isJoint = (stage: Stage): boolean => stage.worker(X4).core.configuration.configuration.outgoing !== undefined;
const isFinal = (stage: Stage): boolean =>
  stage.worker(X4).core.configuration.configuration.scribes.some(({ scribeId }) => scribeId === scribeName(D)) &&
  !isJoint(stage);

export const DIRECTED: readonly Scope[] = [
  scope('a leader whose no-op is in flight to all followers', (stage) => {
    stage.elect(X, A, B);
    stage.loseAllExcept(X);
  }),
  scope('an idle leader', settled),
  scope('a leader whose no-op has reached one scribe', (stage) => {
    stage.elect(X, A, B);
    stage.deliverAll(X, A);
    stage.flush(A);
    stage.loseAllExcept(A);
  }),
  scope('two leaders in different terms, with diverging logs', diverged),
  scope('three scribes with three different tails', (stage) => {
    diverged(stage);
    stage.deliverAll(Y, B);
    stage.flush(B);
    stage.lose(Y, A, C, X);
  }),
  scope('R11: figure 8 of the Raft paper, before the old entry is replicated further', (stage) => {
    stage.elect(X, A, B);
    stage.deliverAll(X, A);
    stage.flush(A);
    stage.lose(X, B, C, Y);
    stage.elect(Y, B, C);
    stage.deliverAll(Y, C);
    stage.flush(C);
    stage.lose(Y, A, B, X);
    stage.lose(C, Y);
    stage.crash(X);
    stage.elect(X, A, B);
    stage.loseAllExcept(X);
  }),
  scope('P04: an append of an old term, delayed past a newer leader', (stage) => {
    settled(stage);
    stage.propose(X);
    stage.lose(X, A, B, Y);
    stage.elect(Y, A, B);
    stage.exchange([A, B, C, Y]);
    stage.loseAllExcept(X);
  }),
  scope('P05: acknowledgements delayed past a new leader', (stage) => {
    settled(stage);
    stage.propose(X);
    stage.deliverAll(X, A, B);
    stage.flush(A);
    stage.flush(B);
    stage.elect(Y, B, C);
    stage.loseAllExcept(A, B);
  }),
  scope('votes that are granted but have not reached the candidate', (stage) => {
    stage.tick(X);
    stage.exchange([X, A, B], () => stage.scribe(A).votes.size + stage.scribe(B).votes.size === 2);
    stage.loseAllExcept(A, B);
  }),
  scope('P12: the vote is split, one scribe has not voted', (stage) => {
    const voted = (slot: number) => (): boolean => stage.scribe(slot).core.hardState.votedFor !== null;
    stage.tick(X);
    stage.tick(Y);
    for (const [worker, scribe] of [
      [X, A],
      [Y, B],
    ] as const) {
      stage.exchange([worker, A, B, C], () => stage.worker(worker).core._election?._term === 2);
      stage.lose(worker, ...[A, B, C].filter((slot) => slot !== scribe));
      stage.exchange([worker, scribe], voted(scribe));
    }
    stage.loseAllExcept(X, Y);
  }),
  scope('R4: a vote is asked for while a write is on its way to the disk', (stage) => {
    settled(stage);
    stage.propose(X);
    stage.deliverAll(X, A, B, C);
    stage.lapse(A, B, C);
    stage.tick(Y);
    stage.exchange([Y, A, B, C], () => stage.worker(Y).core.role === 'candidate');
  }),
  scope('a scribe that has truncated and appended, with neither write durable yet', (stage) => {
    diverged(stage);
    stage.exchange([B, C, Y]);
    stage.deliverAll(Y, A);
    stage.deliverAll(A, Y);
    stage.deliverAll(Y, A);
    stage.deliverAll(A, Y);
    stage.deliverAll(Y, A);
    stage.loseAllExcept(Y);
  }),
  scope('R6: a donor reads for a candidate while a newer leader may truncate its log', (stage) => {
    diverged(stage);
    stage.crash(X);
    stage.tick(X);
    stage.exchange([X, A, B], () => stage.scribe(A).reads.length > 0);
    stage.loseAllExcept();
    stage.tick(Y);
  }),
  scope('restarted workers that must catch up before they can lead', (stage) => {
    settled(stage);
    stage.propose(X);
    stage.exchange([A, B, C, X]);
    stage.crash(X);
    stage.crash(Y);
    stage.lapse(A, B, C);
    stage.loseAllExcept();
  }),
  scope('P13: a worker dies while votes for it are under way, and comes back', (stage) => {
    stage.tick(X);
    stage.exchange([X, A, B, C], () => stage.worker(X).core._election?._term === 2);
    stage.deliverAll(X, A, B);
    stage.loseAllExcept();
    stage.crash(X);
  }),
  scope('a restarted scribe that has lost its writes in flight', (stage) => {
    settled(stage);
    stage.propose(X);
    stage.deliverAll(X, A, B);
    stage.flush(B);
    stage.loseAllExcept(X, B);
    stage.crash(A);
  }),
  scope('R26: a wiped disk under the uuid of the lost one', (stage) => {
    settled(stage);
    putDisk(stage, A, 0, 0);
  }),
  scope(
    'S40: a disk went back in time, and its leader has found out',
    (stage) => {
      stage.elect(X, A, B);
      stage.exchange([A, B, X]);
      const { tip } = stage.scribe(A);
      stage.propose(X);
      stage.deliverAll(X, A);
      stage.flush(A);
      stage.deliverAll(A, X);
      stage.lose(X, B, C);
      putDisk(stage, A, tip, 2);
      stage.scribe(A).accepted.set(2, tip);
      stage.deliverAll(A, X);
      stage.deliverAll(X, A);
      stage.deliverAll(A, X);
    },
    { cast: { scribes: 3, workers: 1 }, more: { ...MORE, crashes: 0, ticks: 2 } },
  ),
  scope('a learner that holds an uncommitted entry of a dead leader', (stage) => {
    settled(stage);
    stage.tick(X);
    stage.exchange([A, B, C, X, Y]);
    stage.propose(X);
    stage.deliverAll(X, Y, A);
    stage.loseAllExcept();
    stage.crash(X);
  }),
  scope(
    'R16: a scribe far behind has to fetch from another one',
    (stage) => {
      stage.elect(X, A, B);
      stage.exchange([A, B, X]);
      for (let command = 0; command < 2; command++) {
        stage.propose(X);
        stage.exchange([A, B, X]);
      }
      stage.lose(X, C);
    },
    { options: { windowBytes: 1 }, alike: 0 },
  ),
  scope('R19: a leader is asked to read while another may take over', settled, {
    more: { ...MORE, crashes: 0, reads: 1 },
  }),
  scope('R17: a follower has more than the new leader will keep', (stage) => {
    diverged(stage);
    stage.exchange([B, C, Y]);
    stage.loseAllExcept();
    stage.crash(X);
  }),
  scope('P27: the entry that adds a non-voter has just been appended', changing, FOUR),
  scope(
    'P27: a non-voter is being notified while the entry that adds it is not yet durable',
    (stage) => {
      confirmed(stage);
      stage.loseAllExcept(X4);
    },
    FOUR,
  ),
  scope(
    'P27: a non-voter has caught up, and the entry that adds it is not yet durable on the voters',
    (stage) => {
      confirmed(stage);
      stage.exchange([D, X4]);
      stage.loseAllExcept(X4);
    },
    FOUR,
  ),
  scope(
    'P27: a joint configuration, half replicated',
    (stage) => {
      changing(stage);
      for (let turn = 0; turn < 4 && !isJoint(stage); turn++) {
        stage.exchange([A, B, C, D, X4], () => isJoint(stage));
        if (!isJoint(stage)) stage.tick(X4);
      }
      stage.deliverAll(X4, A);
      stage.flush(A);
    },
    FOUR,
  ),
  scope(
    'R27: a removed scribe that has not learned of its removal',
    (stage) => {
      changing(stage);
      for (let turn = 0; turn < 6 && !isFinal(stage); turn++) {
        stage.exchange([A, B, C, D, X4], () => isFinal(stage));
        if (!isFinal(stage)) stage.tick(X4);
      }
      stage.deliverAll(X4, A, B);
      stage.flush(A);
      stage.lose(X4, C);
    },
    FOUR,
  ),
  scope(
    'R11: quorums of 2 and 3 of four scribes, and a leader dies with its entry durable on one',
    (stage) => {
      stage.elect(X4, A, B, C);
      stage.exchange([A, B, C, D, X4]);
      stage.propose(X4);
      stage.deliverAll(X4, A, B);
      stage.flush(A);
      stage.loseAllExcept(A);
      stage.crash(X4);
    },
    { cast: { scribes: 4, workers: 1 }, quorums: { commit: 2, vote: 3 } },
  ),
  scope(
    'R11: one of three scribes commits and all elect, an entry half replicated',
    (stage) => {
      stage.elect(X, A, B, C);
      stage.exchange([A, B, C, X, Y]);
      stage.propose(X);
      stage.deliverAll(X, A);
      stage.flush(A);
      stage.lose(X, B, C, Y);
    },
    { quorums: { commit: 1, vote: 3 } },
  ),
  scope('P27: a half-replicated change from majorities to a commit by one and a vote by all', (stage) => {
    stage.elect(X, A, B);
    stage.exchange([A, B, C, X, Y]);
    stage.change(X, { kind: 'quorums', quorums: { commit: 1, vote: 3 } });
    stage.deliverAll(X, A);
    stage.flush(A);
  }),
];

const FROM_THE_BEGINNING: Bounds = { ...MORE, covering: 'more' };

const crashOf = (crashing: 'scribe' | 'leader' | 'learner'): Scope => ({
  name: `two workers and three scribes from the beginning, a ${crashing} crashes`,
  cast: THREE,
  more: { ...FROM_THE_BEGINNING, crashes: 1, crashing },
});

/** Searches from a new cluster that run until no state within the bounds is left. */
export const CLOSED: readonly Scope[] = [
  {
    name: 'one worker and three scribes from the beginning',
    cast: { scribes: 3, workers: 1 },
    more: { ...FROM_THE_BEGINNING, ticks: 2 },
  },
  {
    name: 'one worker and three scribes from the beginning, one crash',
    cast: { scribes: 3, workers: 1 },
    more: { ...FROM_THE_BEGINNING, crashes: 1 },
  },
];

/** Like `CLOSED`, but these take minutes. The three kinds of crash together cover every single crash. */
export const CLOSED_WITH_TWO_WORKERS: readonly Scope[] = [
  { name: 'two workers and three scribes from the beginning, no crash', cast: THREE, more: FROM_THE_BEGINNING },
  crashOf('leader'),
  { ...crashOf('scribe'), joined: true },
  { ...crashOf('learner'), joined: true },
];
