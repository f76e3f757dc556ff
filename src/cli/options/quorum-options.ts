/** Options for quorum sizes: how many scribes must store a write, and how many must vote for a new leader. */
import { MAX_SCRIBES } from '../../core/limits.ts';
import type { QuorumChoice } from '../../core/membership.ts';
import type { Quorums } from '../../core/types.ts';
import { badOption, integer, type Settings, toggle } from './options.ts';

const scribes = (description: string) => integer({ description, minimum: 1, maximum: MAX_SCRIBES, unit: 'scribes' });

export const quorumNumbers = {
  commitQuorum: scribes(
    'How many scribes have a write on their disks before it is acknowledged; with --vote-quorum, without both a majority.',
  ),
  voteQuorum: scribes(
    'How many scribes elect a leader: with --commit-quorum more than there are, and no fewer than that.',
  ),
};

/** Options to change the quorum sizes of a running cluster. */
export const quorumChoice = {
  ...quorumNumbers,
  majorities: toggle({ description: 'Let majorities decide again, instead of numbers.' }),
};

export function chosenNumbers({
  commitQuorum: commit,
  voteQuorum: vote,
}: Settings<typeof quorumNumbers>): Quorums | null {
  if (commit === undefined && vote === undefined) return null;
  if (commit === undefined || vote === undefined) throw badOption('--commit-quorum and --vote-quorum go together');
  return { commit, vote };
}

export function chosenQuorums(settings: Settings<typeof quorumChoice>): QuorumChoice | null {
  const numbers = chosenNumbers(settings);
  if (numbers !== null && settings.majorities) throw badOption('--majorities does not go with numbers');
  return settings.majorities ? 'majority' : numbers;
}
