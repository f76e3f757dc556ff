/**
 * Verifies a snapshot by comparing behaviour. The worker records three things about the original state machine: its
 * state hash at the snapshot's index, its answers to some queries, and its state hash after further commands. A state
 * machine that is restored from the snapshot must give the same results.
 *
 * If the state machine has no `digest` method, a state hash covers only the results of commands, not the state itself.
 * If few commands follow the snapshot, the hashes then say little about it. The queries make up for that, and so does a
 * "rehearsal": the most recent commands are applied a second time, both to the restored state and to a copy of the
 * original state. The two must reach the same state hash.
 */
import { crc32 } from 'node:zlib';
import { pause } from '../../../base/clock.ts';
import { isScriptoriumError } from '../../../base/errors.ts';
import type { Batch } from '../../../core/types.ts';
import type { MachineHost } from '../../machine/host.ts';
import { differenceOf, type StateHash } from '../../machine/state-hash.ts';
import type { Shadow } from './shadow.ts';

/** The pause before the queries are asked again. It lets the clock move on, to reveal answers that depend on it. */
const BETWEEN_ANSWERS_MILLIS = 2;

/**
 * Verification replays about this many bytes of the commands that follow the snapshot in the log. It replays less if
 * too few commands are committed in time.
 */
export const FOLLOWING_BYTES = 4 * 1024 * 1024;

export interface Answered {
  readonly query: Uint8Array;
  readonly checksum: number;
}

interface Rehearsal {
  readonly commands: readonly Uint8Array[];
  readonly after: StateHash;
}

export interface ExpectedBehaviour {
  /** The state hash of the live state, the one that serves clients, at the index of the snapshot. */
  readonly stateHash: StateHash;
  readonly answers: readonly Answered[];
  /** Resolves with a state hash of the live state at a later index. Every call gives the same state hash. */
  later(): Promise<StateHash>;
  /** The batches after the snapshot, up to the index of `later()`. If they are absent, the scribes supply them. */
  readonly following?: readonly Batch[];
  /**
   * The result of the rehearsal on a copy of the original state. The copy followed the log up to the index of
   * `later()`, and then applied `commands` a second time, which gave the state hash `after`. Null if there was no such
   * copy, or if the copy crashed.
   */
  readonly rehearsal: Rehearsal | null;
}

async function checksumOf(host: MachineHost, query: Uint8Array): Promise<number> {
  const [answer] = await host.read([query]);
  if (answer instanceof Uint8Array) return answer.length === 0 ? 0 : crc32(answer);
  if (answer?.code === 'COMMAND_FAILED') return crc32(answer.message, 1);
  throw answer;
}

/**
 * Returns the checksum of the answer to each query. Runs each query twice, and leaves the query out if the two answers
 * differ, because its answer then depends on more than the state. Runs no more queries once `isLate` returns true.
 */
export async function answersOf(
  host: MachineHost,
  queries: readonly Uint8Array[],
  isLate = (): boolean => false,
): Promise<Answered[]> {
  const answers: Answered[] = [];
  for (const query of queries) if (!isLate()) answers.push({ query, checksum: await checksumOf(host, query) });
  await pause(BETWEEN_ANSWERS_MILLIS);
  const steady: Answered[] = [];
  for (const answer of answers)
    if (!isLate() && (await checksumOf(host, answer.query)) === answer.checksum) steady.push(answer);
  return steady;
}

/** Repeats the queries, and describes the first answer that differs from its checksum; null if none does. */
export async function findOtherAnswer(host: MachineHost, answers: readonly Answered[]): Promise<string | null> {
  for (const { query, checksum } of answers)
    if ((await checksumOf(host, query)) !== checksum) return `answers a query of ${query.length} bytes differently`;
  return null;
}

/**
 * Resolves with the result of `calls`, or with null if they crash the state machine. Use it for test calls that no
 * client has made, because a crash in such a call does not show that a snapshot is faulty.
 */
export const unlessItDies = <T>(calls: Promise<T>): Promise<T | null> =>
  calls.catch((error: unknown) => {
    if (isScriptoriumError(error) && error.code === 'STATE_MACHINE_FAILED') return null;
    throw error;
  });

/**
 * Describes how a freshly restored copy deviates from `expected`, or returns null if it does not. The check applies
 * commands to the copy, so the copy must be discarded afterwards.
 */
export async function findFault(restored: Shadow, expected: ExpectedBehaviour): Promise<string | null> {
  const { stateHash, answers, following, rehearsal } = expected;
  const { host } = restored;
  const atOnce = differenceOf(stateHash, await host.stateHash());
  if (atOnce !== null) return atOnce;
  const answered = await findOtherAnswer(host, answers);
  if (answered !== null) return answered;
  const later = await expected.later();
  await (following === undefined ? restored.catchUp(later.index) : restored.follow(following));
  const afterwards = differenceOf(later, await host.stateHash());
  if (afterwards !== null || rehearsal === null) return afterwards;
  const isSame = differenceOf(rehearsal.after, await restored.rehearse(rehearsal.commands)) === null;
  return isSame ? null : 'answers differently when the last commands are given to it again';
}
