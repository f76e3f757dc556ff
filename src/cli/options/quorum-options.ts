/** Options for quorum sizes: how many scribes must store a write, and how many must vote for a new leader. */
import { MAX_SCRIBES } from '../../core/limits.ts';
import type { QuorumChoice } from '../../core/membership.ts';
import type { Quorums } from '../../core/types.ts';
import { badOption, integer, type Settings, toggle } from './options.ts';

const scribes = (description: string) => integer({ description, minimum: 1, maximum: MAX_SCRIBES, unit: 'scribes' });

export const quorumNumbers = {
  commitQuorum: scribes(
    'How many scribes must have a write on disk before it is acknowledged; by default a majority. Requires ' +
      '--vote-quorum.',
  ),
  voteQuorum: scribes(
    'How many scribes must vote for a leader. It must be at least --commit-quorum, and the sum of both must exceed ' +
      'the number of scribes.',
  ),
};

/** Options to change the quorum sizes of a running cluster. */
export const quorumChoice = {
  ...quorumNumbers,
  majorities: toggle({ description: 'Go back to majorities, instead of fixed quorum sizes.' }),
};

/** Returns the quorum sizes that the user has given, or null if none. Throws BAD_OPTION if only one size is given. */
export function chosenNumbers({
  commitQuorum: commit,
  voteQuorum: vote,
}: Settings<typeof quorumNumbers>): Quorums | null {
  if (commit === undefined && vote === undefined) return null;
  if (commit === undefined || vote === undefined)
    throw badOption('--commit-quorum and --vote-quorum must be given together');
  return { commit, vote };
}

/** Returns the quorum sizes or `majority`, or null if the user has asked for no change of the quorums. */
export function chosenQuorums(settings: Settings<typeof quorumChoice>): QuorumChoice | null {
  const numbers = chosenNumbers(settings);
  if (numbers !== null && settings.majorities)
    throw badOption('--majorities cannot be combined with --commit-quorum and --vote-quorum');
  return settings.majorities ? 'majority' : numbers;
}
