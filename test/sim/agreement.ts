/**
 * Quorum arithmetic for the simulator's checks. It shares no code with the core, so that a bug there cannot hide
 * itself. A quorum has the size that the configuration states, or else is a majority. A joint configuration needs both
 * sets.
 */
import type { Configuration, Voters } from '../../src/core/types.ts';

const setsOf = ({ outgoing, ...now }: Configuration): readonly Voters[] =>
  outgoing === undefined ? [now] : [now, outgoing];

function counts(set: Voters, holds: (storageUuid: string) => boolean, min: number | undefined): boolean {
  const holding = set.scribes.filter(({ storageUuid }) => holds(storageUuid)).length;
  return min === undefined ? 2 * holding > set.scribes.length : holding >= min;
}

/** Whether the scribes for which `holds` is true form a commit quorum. */
export const commits = (configuration: Configuration, holds: (storageUuid: string) => boolean): boolean =>
  setsOf(configuration).every((set) => counts(set, holds, set.quorums?.commit));

/** Whether the scribes for which `votes` is true form a vote quorum. */
export const elects = (configuration: Configuration, votes: (storageUuid: string) => boolean): boolean =>
  setsOf(configuration).every((set) => counts(set, votes, set.quorums?.vote));

/**
 * Whether every vote quorum overlaps every commit quorum and every other vote quorum. It tries the worst case, in which
 * one quorum is taken from the start of the list and the other from its end.
 */
export function isSafe({ scribes, quorums }: Voters): boolean {
  if (quorums === undefined) return true;
  const voting = scribes.slice(0, quorums.vote);
  const last = (count: number) => scribes.slice(scribes.length - count);
  return [quorums.commit, quorums.vote].every(
    (count) => count > 0 && last(count).some((member) => voting.includes(member)),
  );
}

export const includes = ({ scribes, outgoing, target }: Configuration, storageUuid: string): boolean =>
  [scribes, outgoing?.scribes ?? [], target?.scribes ?? []].some((set) =>
    set.some((member) => member.storageUuid === storageUuid),
  );
