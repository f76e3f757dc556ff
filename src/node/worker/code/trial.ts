/**
 * Validation before a deploy: what new code must show before it is ordered. It works only on copies of the state, so a
 * refusal changes nothing.
 */

import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import type { Index, MachineCode, Swap } from '../../../core/types.ts';
import { type Checkpoint, differenceOf } from '../../machine/checkpoint.ts';
import { runtimeOf } from '../../machine/code.ts';
import type { MachineHost } from '../../machine/host.ts';
import { EMPTY_QUERY } from '../../machine/tasks.ts';
import type { RunningWorker } from '../running-worker.ts';
import { catchUp } from '../snapshots/catch-up.ts';
import { NoCopy } from '../snapshots/copies.ts';
import { answersOf, findOtherAnswer, unlessItDies } from '../snapshots/evidence.ts';
import type { Shadow } from '../snapshots/shadow.ts';
import type { Snapshots } from '../snapshots/snapshots.ts';

/** New code is refused if its snapshot is this many times as large as that of the old code: it may never end. */
const MAX_GROWTH = 10;
const SMALL_SNAPSHOT_BLOCKS = 1000;
/** The limit where the old code has no snapshot to compare with: 64 GiB. */
const MAX_BLOCKS = 256 * 1024;

/** The state passes over as a snapshot of the old code, so whatever that forgets would be lost. */
export async function proveOldCode(snapshots: Snapshots, to: MachineCode): Promise<void> {
  await snapshots.take().catch(blameOldCode(to));
}

/** Rejects unless `to` takes a copy of the state, requires `services`, restores its own snapshot of it, and survives the last commands. */
export async function tryCode(
  { driver }: RunningWorker,
  snapshots: Snapshots,
  to: MachineCode,
  services: readonly string[],
): Promise<void> {
  const attempt = (queries: readonly Uint8Array[]): Promise<boolean> =>
    snapshots.withCopy(async (copy) => {
      const before = await countBlocks(copy.blocks(), Number.POSITIVE_INFINITY);
      return await blameNewCode(to, async () => {
        await takeOver(copy, to);
        checkRequires(copy, services);
        if (!(await restoreOwnSnapshot(copy, to, queries, MAX_GROWTH * before + SMALL_SNAPSHOT_BLOCKS))) return false;
        await copy.rehearse(copy.lastCommands());
        return true;
      });
    });
  // No client may ever ask the empty query, so it is no fault to die of it.
  if (!(await attempt([...driver.live.recentQueries, EMPTY_QUERY]).catch(blameOldCode(to)))) await attempt([]);
}

/**
 * Rejects unless `to` takes over the state after the last entry of the log. `holdWrites` is called as late as can be, and
 * must see that the log ends there.
 */
export function tryOnLastState(
  worker: RunningWorker,
  snapshots: Snapshots,
  to: MachineCode,
  holdWrites: (follow: () => Promise<Index>) => Promise<void>,
): Promise<void> {
  return snapshots.withCopy(async (copy) => {
    const follow = async (): Promise<Index> => (await followLive(worker, copy)).index;
    await follow();
    await holdWrites(follow);
    await blameNewCode(to, () => takeOver(copy, to));
  });
}

/** Brings the copy to all that is acknowledged, and resolves with the checkpoint of the state that serves. */
async function followLive(worker: RunningWorker, copy: Shadow): Promise<Checkpoint> {
  const unsure = await catchUp(worker);
  if (unsure !== null) throw unsure;
  const live = await worker.driver.live.whilePaused(() => worker.host.asThread().checkpoint());
  await copy.catchUp(live.index);
  return live;
}

/** The query by which this code tells whether it fits a state, if it has one. */
export async function trialQueryOf({ library }: MachineHost, code: MachineCode): Promise<Uint8Array | undefined> {
  return (await runtimeOf(await library.programOf(code)))?.trialQuery;
}

function checkRequires({ host }: Shadow, services: readonly string[]): void {
  const dropped = services.find((name) => !host.requiredServices.includes(name));
  if (dropped !== undefined)
    throw failed(`it does not require the service ${dropped}, whose packs would then be neither archived nor deleted`);
}

async function takeOver({ host }: Shadow, to: MachineCode): Promise<void> {
  await host.replace(to, host.appliedIndex);
  const query = await trialQueryOf(host, to);
  if (query === undefined) return;
  const [answer] = await host.read([query]);
  if (answer instanceof Error) throw failed(answer.message);
}

/**
 * Calls `use` if `to`, in place of `from`, comes to the same answers and digest from the last snapshot on. `compare` applies
 * what has followed, rejects if that differs, and resolves with its last entry.
 */
export async function withReplay(
  worker: RunningWorker,
  snapshots: Snapshots,
  { from, to }: Swap,
  services: readonly string[],
  use: (compare: () => Promise<Index>) => Promise<void>,
): Promise<void> {
  const compare = async (copy: Shadow): Promise<Index> => {
    const live = await followLive(worker, copy);
    const difference = differenceOf(live, await copy.host.checkpoint());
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
  const taken = await host.checkpoint();
  const answers = await unlessItDies(answersOf(host, queries));
  if (answers === null) return false;
  await countBlocks(copy.blocks(), maxBlocks);
  await host.replace(to, host.appliedIndex);
  const difference = differenceOf(taken, await host.checkpoint()) ?? (await findOtherAnswer(host, answers));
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
    const remedy = `if ${file} answers alike and has a sound \`snapshot\`, deploy it with \`scriptorium swap --replay\``;
    const message = `the running code cannot pass on its state (${cause.message}); ${remedy}`;
    throw new ScriptoriumError('SNAPSHOT_REFUSED', message, { outcome: 'not-executed', cause });
  };

function refused({ file }: MachineCode, cause: Error): ScriptoriumError {
  const remedy = 'nothing has changed; correct it, or start the workers with the code that runs';
  const message = `${file} has failed on a copy of the state: ${cause.message}; ${remedy}`;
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
