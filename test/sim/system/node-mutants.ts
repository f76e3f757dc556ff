/** Mutants that each remove one of the rules that decide whether a node may vote or serve. */
import type { SystemMutant } from './mutants.ts';

const patch = (file: string, find: string, replace: string) => [{ file: `ops/bootstrap/${file}.js`, find, replace }];

/** A scribe with a list of peers finds moved scribes by itself. This patch makes it rely on the configuration. */
const ONLY_OLD_ADDRESSES = { file: 'node/scribe/stall-watch.js', find: '[...this.#met, own]', replace: '[]' };

/** A worker's configuration stops an outdated copy too. This patch leaves that to the scribe's own queries. */
const NEVER_SUPERSEDED = {
  file: 'core/scribe/superseded.js',
  find: 'compareIds(shown.id, newest.id) <= 0',
  replace: 'true',
};

export const NODE_MUTANTS: readonly SystemMutant[] = [
  {
    name: 'a blank directory is formatted as its former self',
    scenario: 'wipedNode',
    caughtBy: 'answer-not-rebuilt',
    seed: 1,
    patches: patch(
      'volume',
      'await formatNonVoter(step, scribeId,',
      `const [seen] = await peering.statusesOf(await peering.ask(), step.clusterId);
      await formatScribe({ ...step, schema: 1, createdMillis: 0, scribes: seen.configuration.scribes }, own.scribeId,`,
    ),
  },
  {
    name: 'a new voter is ready in the joint configuration',
    scenario: 'stalledExchange',
    caughtBy: 'ready-too-early',
    seed: 2,
    patches: [{ file: 'node/scribe/readiness.js', find: 'if (!isSettled)', replace: 'if (false)' }],
  },
  {
    name: 'a cluster of one serves although its peers are in another cluster',
    scenario: 'wipedNode',
    caughtBy: 'second-cluster-serves',
    seed: 1,
    patches: patch('ownership', "answer.kind !== 'blank' && met === undefined", "answer.kind === 'silent'"),
  },
  {
    name: 'a cluster of one serves while its peers are silent',
    scenario: 'imageOfOnlyVoter',
    caughtBy: 'second-cluster-serves',
    seed: 1,
    patches: patch('ownership', 'mayHaveGrown = hasOthers &&', 'mayHaveGrown = false &&'),
  },
  {
    name: 'an old copy of the only voter goes on although a worker shows it other voters',
    scenario: 'imageOfOnlyVoter',
    caughtBy: 'stale-copy-harms-others',
    seed: 1,
    patches: [{ file: 'core/scribe/superseded.js', find: 'if (isOnlyVoter &&', replace: 'if (false &&' }],
  },
  {
    name: 'a directory at a new address is not suspected to be a copy',
    scenario: 'grownNode',
    caughtBy: 'copy-votes',
    seed: 1,
    patches: patch('ownership', 'hasMoved = !isHome &&', 'hasMoved = false &&'),
  },
  {
    name: 'a copy from before the cluster has grown is its only voter',
    scenario: 'grownNode',
    caughtBy: 'copy-votes',
    seed: 1,
    patches: [...patch('ownership', 'commitIndex > formatted.lastIndex', 'commitIndex < 0'), NEVER_SUPERSEDED],
  },
  {
    name: 'a scribe at its old address does not look for a copy of itself',
    scenario: 'movedNodes',
    caughtBy: 'copy-votes',
    seed: 1,
    patches: [...patch('ownership', 'if (twin === undefined)', 'if (true)'), NEVER_SUPERSEDED],
  },
  {
    name: 'a scribe that is behind looks for the others only at their old addresses',
    scenario: 'movedNodes',
    caughtBy: 'no-progress-after-faults',
    seed: 3,
    patches: [ONLY_OLD_ADDRESSES],
  },
  {
    name: 'a starting worker searches for snapshots and code at former addresses',
    scenario: 'silentFormerAddresses',
    caughtBy: 'waits-for-former-address',
    seed: 1,
    patches: [{ file: 'node/worker/members.js', find: 'configured.includes(met)', replace: 'true' }],
  },
  {
    name: 'a listing of snapshots goes on although a scribe was met at another address',
    scenario: 'silentFormerAddresses',
    caughtBy: 'waits-for-former-address',
    seed: 1,
    patches: [
      {
        file: 'node/worker/snapshots/state-recovery.js',
        find: 'this.#listing?.isOutdated() === true',
        replace: 'false',
      },
    ],
  },
  {
    name: 'a fenced scribe does not find out',
    scenario: 'movedNodes',
    caughtBy: 'mistake-unnoticed',
    seed: 1,
    patches: [{ file: 'node/scribe/stall-watch.js', find: '&& scribe.isFenced', replace: '&& false' }],
  },
  {
    name: 'a joining scribe is not told that the only voter has moved',
    scenario: 'movedWhileGrowing',
    caughtBy: 'no-progress-after-faults',
    seed: 1,
    patches: [{ file: 'core/worker/followers.js', find: 'if (hasMoved)', replace: 'if (false)' }, ONLY_OLD_ADDRESSES],
  },
  {
    name: 'a deploy does not wait for a node that is down',
    scenario: 'heldDeploy',
    caughtBy: 'deployed-too-early',
    seed: 1,
    patches: [{ file: 'node/worker/code/absent-workers.js', find: 'status === undefined ||', replace: 'status &&' }],
  },
  {
    name: 'a deploy does not wait for the worker of a node whose scribe answers',
    scenario: 'heldDeploy',
    caughtBy: 'deployed-too-early',
    seed: 1,
    patches: [{ file: 'node/worker/code/absent-workers.js', find: 'status.hasWorker === true', replace: 'false' }],
  },
  {
    name: 'a newcomer takes the id of the peer that has left its address',
    scenario: 'mislistedNode',
    caughtBy: 'no-progress-after-faults',
    seed: 1,
    patches: patch('naming', 'if (isIdFree(', 'if (true || isIdFree('),
  },
  {
    name: 'a newcomer does not say which nodes still list the dead voter that it is to replace',
    scenario: 'replacedHosts',
    caughtBy: 'mistake-unnoticed',
    seed: 1,
    patches: [{ file: 'core/worker/rollout-gate.js', find: 'if (unlisted !== undefined)', replace: 'if (false)' }],
  },
  {
    name: 'the leader dials a replaced scribe for ever',
    scenario: 'replacedHosts',
    caughtBy: 'replaced-scribe-called',
    seed: 1,
    patches: [{ file: 'core/worker/followers.js', find: 'now >= this.#farewellUntil', replace: 'false' }],
  },
  {
    name: 'a change waits for ever for a silent scribe',
    scenario: 'abandonedNewcomers',
    caughtBy: 'change-never-ends',
    seed: 1,
    patches: [
      {
        file: 'core/worker/reconciler.js',
        find: 'this.#silent.hasLasted(joiner, limits.silent, now)',
        replace: 'false',
      },
    ],
  },
  {
    name: 'a node that an operator has removed joins again without a restart',
    scenario: 'returningNode',
    caughtBy: 'mistake-unnoticed',
    seed: 1,
    patches: [{ file: 'ops/bootstrap/joining.js', find: 'if (!isInvited)', replace: 'if (false)' }],
  },
];
