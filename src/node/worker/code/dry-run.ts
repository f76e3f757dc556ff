/**
 * Validation before a deploy: what new code must show before it is ordered. It works only on copies of the state, so a
 * refusal changes nothing.
 */

import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import type { CodeUpgrade, Index, MachineCode } from '../../../core/types.ts';
import { type DryRunResult, MAX_DRY_RUN_ANSWER_BYTES } from '../../../wire/client-protocol.ts';
import { type MachineRuntime, runtimeOf } from '../../machine/code.ts';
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

/** New code is refused if its snapshot is this many times as large as that of the old code: it may never end. */
const MAX_GROWTH = 10;
const SMALL_SNAPSHOT_BLOCKS = 1000;
/** The limit where the old code has no snapshot to compare with: 64 GiB. */
const MAX_BLOCKS = 256 * 1024;

/** The state passes over as a snapshot of the old code, so whatever that forgets would be lost. */
export async function verifyOldCode(snapshots: Snapshots, to: MachineCode): Promise<void> {
  await snapshots.urgently(() => snapshots.take()).catch(blameOldCode(to));
}

/**
 * Rejects unless `to` takes a copy of the state, requires `services`, restores its own snapshot of it, and survives the last
 * commands. Where a runtime can tell a bug from a refusal, no recent call that has succeeded may throw either. `inspect` is
 * shown the copy of such a state machine before and after it passes over.
 */
export async function tryCode(
  worker: RunningWorker,
  snapshots: Snapshots,
  to: MachineCode,
  services: readonly string[],
  inspect?: (host: MachineHost, when: 'before' | 'after') => Promise<void>,
): Promise<void> {
  const runtime = await commonRuntime(worker.host.asThread(), to);
  const recent = runtime === null ? null : await RecentCommands.read(worker);
  const attempt = (queries: readonly Uint8Array[], prober: MachineRuntime | null): Promise<boolean> =>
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
  // No client may ever ask the empty query, or what a probe asks, so it is no fault to die of it.
  const queries = [...worker.driver.live.recentQueries, EMPTY_QUERY];
  const isTried = (await attempt(queries, runtime).catch(blameOldCode(to))) || (await attempt([], runtime));
  if (!isTried) await attempt([], null);
  // It depends on the log alone, so one worker is enough.
  if (runtime !== null && worker.driver.core.role === 'leader')
    await blameNewCode(to, async () => refuseFailure(await recent?.findFailure(snapshots, runtime, to)));
}

/** Like `tryCode`, but resolves with the verdict, and with what the copy answers to `query` with either code. */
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
  if (failure != null) throw failed(`a call that works with the running code fails: ${failure}`);
}

async function answerOf(host: MachineHost, query: Uint8Array): Promise<Uint8Array> {
  const [answer] = await host.read([query]);
  if (answer instanceof Uint8Array) return answer;
  throw failed(answer?.message ?? 'a query has no answer');
}

/** Resolves when `follow` has reached the end of the log, which then stays there. */
export type HoldWrites = (follow: () => Promise<Index>) => Promise<void>;

/**
 * Rejects unless `to` takes over the state after the last entry of the log, and answers `query`. `holdWrites` is called as
 * late as can be.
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

/** Brings the copy to all that is acknowledged, and resolves with the state hash of the state that serves. */
async function followLive(worker: RunningWorker, copy: Shadow): Promise<StateHash> {
  const unsure = await catchUp(worker);
  if (unsure !== null) throw unsure;
  const live = await worker.driver.live.whilePaused(() => worker.host.asThread().stateHash());
  await copy.catchUp(live.index);
  return live;
}

/** The query by which this code tells whether it fits a state, if it has one. */
export async function dryRunQueryOf({ library }: MachineHost, code: MachineCode): Promise<Uint8Array | undefined> {
  return (await runtimeOf(await library.programOf(code)))?.dryRunQuery;
}

function checkRequires({ host }: Shadow, services: readonly string[]): void {
  const dropped = services.find((name) => !host.requiredServices.includes(name));
  if (dropped !== undefined)
    throw failed(
      `it does not require the service ${dropped}, whose data blobs would then be neither archived nor deleted`,
    );
}

async function checkFit(host: MachineHost, to: MachineCode): Promise<void> {
  const query = await dryRunQueryOf(host, to);
  if (query !== undefined) await answerOf(host, query);
}

/**
 * Calls `use` if `to`, in place of `from`, comes to the same answers and digest from the last snapshot on. `compare` applies
 * what has followed, rejects if that differs, and resolves with its last entry.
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
        if (!copy.host.canSnapshot) throw failed('it has no `snapshot` and `restore`');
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

/** Resolves with false if a query has ended the copy. */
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
  if (difference !== null) throw failed(`restored from its own snapshot, it ${difference}`);
  return true;
}

/** Its refusal has another code than the failures of the old code, so that `blameOldCode` lets it pass. */
function blameNewCode<T>(to: MachineCode, work: () => Promise<T>): Promise<T> {
  return work().catch((error: unknown) => {
    throw isScriptoriumError(error) && error.code === 'STATE_MACHINE_FAILED' ? refused(to, error) : error;
  });
}

const blameOldCode =
  ({ file }: MachineCode) =>
  (cause: unknown): never => {
    if (!(isScriptoriumError(cause) && ['SNAPSHOT_REFUSED', 'STATE_MACHINE_FAILED'].includes(cause.code))) throw cause;
    const remedy = `if ${file} answers alike and has a sound \`snapshot\`, deploy it with \`scriptorium upgrade-code --replay\``;
    const message = `the running code cannot pass on its state (${cause.message}); ${remedy}`;
    throw new ScriptoriumError('SNAPSHOT_REFUSED', message, { outcome: 'not-executed', cause });
  };

function refused({ file }: MachineCode, cause: Error): ScriptoriumError {
  // Code that throws as it takes over ends only the thread of the copy, which should alarm nobody.
  const why = cause.message.replace(/^the state machine thread died in codeUpgrade: (?=the new code)/, '');
  const message = `${file} has failed on a copy of the state: ${why}; nothing has changed`;
  return new ScriptoriumError('CHANGE_REFUSED', message, { outcome: 'not-executed', cause });
}

async function countBlocks(blocks: AsyncIterable<Uint8Array>, limit: number): Promise<number> {
  let count = 0;
  for await (const _ of blocks)
    if (++count > limit) throw failed(`its snapshot has more than ${limit} blocks, and may never end`);
  return count;
}

const failed = (message: string): ScriptoriumError =>
  new ScriptoriumError('STATE_MACHINE_FAILED', message, { outcome: 'not-executed' });
