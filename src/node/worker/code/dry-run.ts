/**
 * Tests new code before a code upgrade enters the log. In an upgrade, the old code writes a snapshot and the new code
 * restores it. All workers do that at the same time, so faulty code could take the whole cluster down. The tests here
 * run only on temporary copies of the state (`Shadow`), so a failed test changes nothing. deploys.ts calls these tests.
 *
 * A *runtime* is the framework that a state machine is written for, such as that of typed machines. A runtime can tell
 * a bug from a deliberate refusal of a call. It also supplies *probes*: queries that run one handler without changing
 * the state, so that the old and the new code can be compared.
 */

import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { assert } from '../../../core/assert.ts';
import type { CodeUpgrade, Index, MachineCode } from '../../../core/types.ts';
import { type DryRunResult, MAX_DRY_RUN_ANSWER_BYTES } from '../../../wire/client-protocol.ts';
import { type MachineRuntime, type Prober, runtimeOf } from '../../machine/code.ts';
import type { MachineHost } from '../../machine/host.ts';
import { differenceOf, type StateHash } from '../../machine/state-hash.ts';
import { EMPTY_QUERY } from '../../machine/tasks.ts';
import type { RunningWorker } from '../running-worker.ts';
import { catchUp } from '../snapshots/catch-up.ts';
import { NoCopy } from '../snapshots/copies.ts';
import { answersOf, findOtherAnswer, unlessItDies } from '../snapshots/expected-behaviour.ts';
import type { Shadow } from '../snapshots/shadow.ts';
import type { Snapshots } from '../snapshots/snapshots.ts';
import { RecentCommands } from './recent-commands.ts';

/**
 * New code is refused if its snapshot is more than this many times as large as the old code's. Such a snapshot may be
 * endless.
 */
const MAX_GROWTH = 10;
/** Snapshot blocks (256 KiB each) that are allowed on top of that limit, so that a small state may grow more. */
const SMALL_SNAPSHOT_BLOCKS = 1000;
/** Limit in blocks for the new code's snapshot, if the old code has no snapshot to compare with. It equals 64 GiB. */
const MAX_BLOCKS = 256 * 1024;

/**
 * Checks that the running code's snapshots are complete, by taking and verifying one. An upgrade passes the state on
 * through a snapshot, so an incomplete snapshot would lose data.
 */
export async function verifyOldCode(snapshots: Snapshots, to: MachineCode): Promise<void> {
  await snapshots.urgently(() => snapshots.take()).catch(blameOldCode(to));
}

/**
 * Dry-runs the new code `to` on a copy of the state, and rejects if a test fails. The new code must:
 * - restore the old code's snapshot,
 * - list all of `services` in its `requiredServices`, so that their data blobs are still archived and deleted,
 * - behave the same after restoring a snapshot of its own, and
 * - apply the most recent commands without crashing.
 *
 * If the old and the new code have the same runtime, two more things happen:
 * - Recent calls that succeeded under the old code must not throw under the new code.
 * - `inspect` is called with the copy, once before and once after the copy's upgrade.
 */
export async function tryCode(
  worker: RunningWorker,
  snapshots: Snapshots,
  to: MachineCode,
  services: readonly string[],
  inspect?: (host: MachineHost, when: 'before' | 'after') => Promise<void>,
): Promise<void> {
  const runtime = (await (await commonRuntime(worker.host.asThread(), to))?.loadProber()) ?? null;
  const recent = runtime === null ? null : await RecentCommands.read(worker);
  /**
   * Performs the dry run once, on a new copy. Resolves with false if a probe or one of `queries` has killed the copy.
   * @param queries Must get the same answers before and after the new code restores its own snapshot.
   * @param prober The runtime that supplies the probes, or null for no probes.
   */
  const attempt = (queries: readonly Uint8Array[], prober: Prober | null): Promise<boolean> =>
    snapshots.withCopy(async (copy) => {
      const { host } = copy;
      const before = await countBlocks(copy.blocks(), Number.POSITIVE_INFINITY);
      const calls = { commands: recent?.commands ?? [], queries, nowMillis: copy.base?.timestampMillis ?? 0 };
      const ask = (query: Uint8Array) => answerOf(host, query);
      const probes =
        prober === null ? [] : await unlessItDies(prober.probesFor(queries.length > 0 ? calls : null, ask));
      if (probes === null) return false;
      if (runtime !== null) await inspect?.(host, 'before');
      return await blameNewCode(to, async () => {
        await host.replace(to, host.appliedIndex);
        if (runtime !== null) await inspect?.(host, 'after');
        await checkFit(host, to);
        checkRequires(copy, services);
        for (const probe of probes) refuseFailure(runtime?.outcomesOf(probe, await answerOf(host, probe))[0]?.failure);
        if (!(await restoreOwnSnapshot(copy, to, queries, MAX_GROWTH * before + SMALL_SNAPSHOT_BLOCKS))) return false;
        await copy.rehearse(copy.lastCommands());
        return true;
      });
    });
  // A query or a probe that kills the copy does not fail the deploy, because clients may never send it. Instead, repeat
  // the dry run without `queries`. If the copy dies again, repeat the dry run without the probes as well.
  const queries = [...worker.driver.live.recentQueries, EMPTY_QUERY];
  const isTried = (await attempt(queries, runtime).catch(blameOldCode(to))) || (await attempt([], runtime));
  if (!isTried) await attempt([], null);
  // The tests above used the newest state. Now test the recent commands on the earlier state in which they first ran.
  // Only the leader runs this test, because the result depends only on the log, which all workers share.
  if (runtime !== null && worker.driver.core.role === 'leader')
    await blameNewCode(to, async () => refuseFailure(await recent?.findFailure(snapshots, runtime, to)));
}

/**
 * Like `tryCode`, but if the new code is refused, resolves with the reason instead of rejecting. The result also has
 * the old and the new code's answers to `query`.
 */
export async function dryRunWithQuery(
  worker: RunningWorker,
  snapshots: Snapshots,
  to: MachineCode,
  services: readonly string[],
  query: Uint8Array,
): Promise<DryRunResult> {
  const answers: Record<'before' | 'after', Uint8Array | null> = { before: null, after: null };
  try {
    await tryCode(worker, snapshots, to, services, async (host, when) => {
      const [answer] = await host.read([query]);
      if (answer instanceof Uint8Array && answer.length <= MAX_DRY_RUN_ANSWER_BYTES) answers[when] = answer;
    });
    return { ...answers, refusal: null };
  } catch (error) {
    if (isScriptoriumError(error) && error.code === 'CHANGE_REFUSED') return { ...answers, refusal: error.message };
    throw error;
  }
}

async function commonRuntime({ library, code }: MachineHost, to: MachineCode): Promise<MachineRuntime | null> {
  const runtime = await runtimeOf(await library.programOf(to));
  return runtime !== null && runtime === (await runtimeOf(await library.programOf(code))) ? runtime : null;
}

function refuseFailure(failure: string | null | undefined): void {
  if (failure != null) throw failed(`a call that works with the running code fails with the new code: ${failure}`);
}

async function answerOf(host: MachineHost, query: Uint8Array): Promise<Uint8Array> {
  const [answer] = await host.read([query]);
  if (answer instanceof Uint8Array) return answer;
  throw failed(answer?.message ?? 'a query returned no answer');
}

/**
 * Pauses new commands, and calls `follow` until the copy of the state has reached the end of the log.
 * @param follow Applies further entries to the copy, and resolves with the index that the copy has reached.
 */
export type HoldWrites = (follow: () => Promise<Index>) => Promise<void>;

/**
 * Tests the code `to` on the state after the last entry of the log. A copy of that state is upgraded to `to`, and must
 * then answer `query`. Rejects if either step fails. `holdWrites` pauses the writes while the copy catches up with the
 * log. To keep that pause short, the copy does most of its catching up beforehand.
 */
export function tryOnLastState(
  worker: RunningWorker,
  snapshots: Snapshots,
  to: MachineCode,
  query: Uint8Array,
  holdWrites: HoldWrites,
): Promise<void> {
  return snapshots.withCopy(async (copy) => {
    const follow = async (): Promise<Index> => (await followLive(worker, copy)).index;
    await follow();
    await holdWrites(follow);
    await blameNewCode(to, async () => {
      await copy.host.replace(to, copy.host.appliedIndex);
      await answerOf(copy.host, query);
    });
  });
}

/** Applies all acknowledged entries to `copy`. Resolves with the state hash of the live state at the same index. */
async function followLive(worker: RunningWorker, copy: Shadow): Promise<StateHash> {
  const unsure = await catchUp(worker);
  if (unsure !== null) throw unsure;
  const live = await worker.driver.live.whilePaused(() => worker.host.asThread().stateHash());
  assert(live.index <= worker.driver.applied, 'a copy follows only entries that the live state has applied');
  await copy.catchUp(live.index);
  return live;
}

/** Returns a query that tests whether `code` can work with the state. Returns undefined if `code` has no runtime. */
export async function dryRunQueryOf({ library }: MachineHost, code: MachineCode): Promise<Uint8Array | undefined> {
  return (await runtimeOf(await library.programOf(code)))?.dryRunQuery;
}

function checkRequires({ host }: Shadow, services: readonly string[]): void {
  const dropped = services.find((name) => !host.requiredServices.includes(name));
  if (dropped !== undefined)
    throw failed(
      `the new code does not require the service ${dropped}, whose data blobs would then be neither archived nor deleted`,
    );
}

async function checkFit(host: MachineHost, to: MachineCode): Promise<void> {
  const query = await dryRunQueryOf(host, to);
  if (query !== undefined) await answerOf(host, query);
}

/**
 * Tests the code `to` for a deploy in which `to` rebuilds the state from the log, instead of receiving it from the
 * running code `from`. A copy runs `to`, and replays the log since the last snapshot. Rejects unless the copy then has
 * the same state hash as the live state.
 *
 * @param use Called after a successful test, while the copy still exists. It gets a function `compare`, which repeats
 * the test for the entries that were committed in the meantime. `compare` rejects if the state hashes differ, and
 * otherwise resolves with the last index that it has compared.
 */
export async function withReplay(
  worker: RunningWorker,
  snapshots: Snapshots,
  { from, to }: CodeUpgrade,
  services: readonly string[],
  use: (compare: () => Promise<Index>) => Promise<void>,
): Promise<void> {
  const compare = async (copy: Shadow): Promise<Index> => {
    const live = await followLive(worker, copy);
    const difference = differenceOf(live, await copy.host.stateHash());
    if (difference !== null) throw failed(`it ${difference}`);
    return live.index;
  };
  await worker.host.programOf(to);
  await snapshots
    .withReplayed({ from, to, index: Number.POSITIVE_INFINITY }, async (copy) => {
      await blameNewCode(to, async () => {
        if (!copy.host.canSnapshot) throw failed('it must have the methods `snapshot` and `restore`');
        await restoreOwnSnapshot(copy, to, [], MAX_BLOCKS);
        checkRequires(copy, services);
        await compare(copy);
      });
      await use(() => blameNewCode(to, () => compare(copy)));
    })
    .catch((error: unknown) => {
      throw error instanceof NoCopy ? refused(to, error) : error;
    });
}

/**
 * Checks that `to` behaves the same after restoring its own snapshot. Resolves with false if a query killed the copy.
 */
async function restoreOwnSnapshot(
  copy: Shadow,
  to: MachineCode,
  queries: readonly Uint8Array[],
  maxBlocks: number,
): Promise<boolean> {
  const { host } = copy;
  const taken = await host.stateHash();
  const answers = await unlessItDies(answersOf(host, queries));
  if (answers === null) return false;
  await countBlocks(copy.blocks(), maxBlocks);
  await host.replace(to, host.appliedIndex);
  const difference = differenceOf(taken, await host.stateHash()) ?? (await findOtherAnswer(host, answers));
  if (difference !== null) throw failed(`after restoring its own snapshot, it ${difference}`);
  return true;
}

/**
 * Runs `work`, and reports a failure of the state machine as a fault of the new code, with the error CHANGE_REFUSED.
 * An enclosing `blameOldCode` passes that error on unchanged.
 */
function blameNewCode<T>(to: MachineCode, work: () => Promise<T>): Promise<T> {
  return work().catch((error: unknown) => {
    throw isScriptoriumError(error) && error.code === 'STATE_MACHINE_FAILED' ? refused(to, error) : error;
  });
}

/** Returns an error handler that reports a failed snapshot or state machine as a fault of the running code. */
const blameOldCode =
  ({ file }: MachineCode) =>
  (cause: unknown): never => {
    if (!(isScriptoriumError(cause) && ['SNAPSHOT_REFUSED', 'STATE_MACHINE_FAILED'].includes(cause.code))) throw cause;
    const remedy = `if ${file} gives the same results and has a correct \`snapshot\`, deploy it with \`scriptorium upgrade-code --replay\``;
    const message = `the running code cannot pass on its state (${cause.message}); ${remedy}`;
    throw new ScriptoriumError('SNAPSHOT_REFUSED', message, { outcome: 'not-executed', cause });
  };

function refused({ file }: MachineCode, cause: Error): ScriptoriumError {
  // Remove "the state machine thread died" from the message. Only the copy's thread died, but an operator would take it
  // for the thread of the live state.
  const why = cause.message.replace(/^the state machine thread died in codeUpgrade: (?=the new code)/, '');
  const message = `${file} has failed on a copy of the state: ${why}; nothing has changed`;
  return new ScriptoriumError('CHANGE_REFUSED', message, { outcome: 'not-executed', cause });
}

async function countBlocks(blocks: AsyncIterable<Uint8Array>, limit: number): Promise<number> {
  let count = 0;
  for await (const _ of blocks)
    if (++count > limit) throw failed(`its snapshot has more than ${limit} blocks, and may be endless`);
  return count;
}

const failed = (message: string): ScriptoriumError =>
  new ScriptoriumError('STATE_MACHINE_FAILED', message, { outcome: 'not-executed' });
