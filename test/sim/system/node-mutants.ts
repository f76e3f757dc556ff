/** Mutants that each remove one of the rules that decide whether a node may vote or serve. */
import type { SystemMutant } from './mutants.ts';

const patch = (file: string, find: string, replace: string) => [{ file: `ops/bootstrap/${file}.js`, find, replace }];

/** A scribe with a list of peers finds moved scribes by itself. This patch makes it rely on the configuration. */
const ONLY_OLD_ADDRESSES = { file: 'node/scribe/stall-watch.js', find: '[...this.#met, own]', replace: '[]' };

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
    seed: 1,
    patches: [{ file: 'node/scribe/readiness.js', find: 'if (!isSettled)', replace: 'if (false)' }],
  },
  {
    name: 'a worker stays in a cluster that most of its peers are not in',
    scenario: 'wipedNode',
    caughtBy: 'second-cluster-serves',
    seed: 1,
    patches: patch('discovery', 'if (majorityId === clusterId)', 'if (true)'),
  },
  {
    name: 'a directory at a new address is not suspected to be a copy',
    scenario: 'grownNode',
    caughtBy: 'copy-votes',
    seed: 1,
    patches: patch('ownership', 'if (!isHome &&', 'if (false &&'),
  },
  {
    name: 'a copy from before the cluster has grown is its only voter',
    scenario: 'grownNode',
    caughtBy: 'copy-votes',
    seed: 1,
    patches: patch('ownership', 'commitIndex > lastIndex', 'false'),
  },
  {
    name: 'a scribe at its old address does not look for a copy of itself',
    scenario: 'movedNodes',
    caughtBy: 'copy-votes',
    seed: 1,
    patches: patch('ownership', 'status.storageUuid === formatted.storageUuid', 'false'),
  },
  {
    name: 'a scribe that is behind looks for the others only at their old addresses',
    scenario: 'movedNodes',
    caughtBy: 'no-progress-after-faults',
    seed: 2,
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
    name: 'a newcomer is added beside the dead voter that it was to replace',
    scenario: 'replacedHosts',
    caughtBy: 'mistake-unnoticed',
    seed: 1,
    patches: [{ file: 'core/worker/reconciler.js', find: 'if (omitted !== undefined)', replace: 'if (false)' }],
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
