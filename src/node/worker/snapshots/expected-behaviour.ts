/**
 * The reference for verifying a snapshot: what a state machine did with its state at the index of a snapshot. One that is
 * restored from the snapshot must do the same. Queries and rehearsed commands matter where there is no `digest`, and few
 * commands follow.
 */
import { crc32 } from 'node:zlib';
import { pause } from '../../../base/clock.ts';
import { isScriptoriumError } from '../../../base/errors.ts';
import type { MachineHost } from '../../machine/host.ts';
import { differenceOf, type StateHash } from '../../machine/state-hash.ts';
import type { Shadow } from './shadow.ts';

/** Between two answers to a query, so that an answer with the time of day shows itself. */
const BETWEEN_ANSWERS_MILLIS = 2;

/** About so much of the log after a snapshot is applied to verify it, if so much comes meanwhile. */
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
  /** Of the state that serves, at the index of the snapshot. */
  readonly stateHash: StateHash;
  readonly answers: readonly Answered[];
  /** Resolves with a later state hash of the state that serves; always with the same one. */
  later(): Promise<StateHash>;
  /** Commands that were applied a second time after `later`. The state that serves cannot do that. */
  readonly rehearsal: Rehearsal | null;
}

async function checksumOf(host: MachineHost, query: Uint8Array): Promise<number> {
  const [answer] = await host.read([query]);
  if (answer instanceof Uint8Array) return answer.length === 0 ? 0 : crc32(answer);
  if (answer?.code === 'COMMAND_FAILED') return crc32(answer.message, 1);
  throw answer;
}

/** Leaves out the queries that are answered in two ways: they tell of more than the state. Asks none once `isLate`. */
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

/** Says which query is answered differently now; null if none. */
export async function findOtherAnswer(host: MachineHost, answers: readonly Answered[]): Promise<string | null> {
  for (const { query, checksum } of answers)
    if ((await checksumOf(host, query)) !== checksum) return `answers a query of ${query.length} bytes differently`;
  return null;
}

/** For calls that the log never made: a state machine may die of them without any fault of its snapshot. */
export const unlessItDies = <T>(calls: Promise<T>): Promise<T | null> =>
  calls.catch((error: unknown) => {
    if (isScriptoriumError(error) && error.code === 'STATE_MACHINE_FAILED') return null;
    throw error;
  });

/** Says what a copy does differently that was just restored; null if nothing. The copy is of no use afterwards. */
export async function findFault(restored: Shadow, expected: ExpectedBehaviour): Promise<string | null> {
  const { stateHash, answers, rehearsal } = expected;
  const { host } = restored;
  const atOnce = differenceOf(stateHash, await host.stateHash());
  if (atOnce !== null) return atOnce;
  const answered = await findOtherAnswer(host, answers);
  if (answered !== null) return answered;
  const later = await expected.later();
  await restored.catchUp(later.index);
  const afterwards = differenceOf(later, await host.stateHash());
  if (afterwards !== null || rehearsal === null) return afterwards;
  const isSame = differenceOf(rehearsal.after, await restored.rehearse(rehearsal.commands)) === null;
  return isSame ? null : 'answers differently when the last commands are given to it again';
}
