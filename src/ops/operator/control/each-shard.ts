/** Runs an operation on several shards in turn. Nothing is atomic across shards, so an error says how far it came. */

import { errorAimedAt } from '../../../base/alarms/shard-advice.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import type { Contacts } from './members.ts';

/** A shard that an operation acts on. */
export interface ChosenShard {
  /** The shard's name; null for shard 0. */
  readonly label: string | null;
  readonly contacts: Contacts;
}

export const labelsOf = (shards: readonly ChosenShard[]): string =>
  shards.map(({ label }) => label ?? 'shard 0').join(', ');

const describe = (label: string, { code, message }: ScriptoriumError): string =>
  `${label}: ${errorAimedAt(label, code, message)}`;

/**
 * Calls `act` for one shard after the other. The first error ends the loop, and then says which shards were done before
 * it. If the operation has reached only some of the shards, the error has the outcome `unknown`.
 */
export async function actOnEachShard<Shard extends ChosenShard, Result>(
  shards: readonly Shard[],
  act: (shard: Shard) => Promise<Result>,
): Promise<readonly Result[]> {
  const results: Result[] = [];
  for (const [at, shard] of shards.entries()) {
    const result = await act(shard).catch((cause: unknown) => {
      if (!isScriptoriumError(cause) || shard.label === null) throw cause;
      const done = at === 0 ? '' : `; done before it: ${labelsOf(shards.slice(0, at))}`;
      const left = at === shards.length - 1 ? '' : `; not begun: ${labelsOf(shards.slice(at + 1))}`;
      const isPartial = cause.outcome === 'executed' ? left !== '' : done !== '';
      const message = `${describe(shard.label, cause)}${done}${left}`;
      throw new ScriptoriumError(cause.code, message, { cause, outcome: isPartial ? 'unknown' : cause.outcome });
    });
    results.push(result);
  }
  return results;
}

/** Calls `ask` for one shard after the other. `ask` must change nothing. An error names its shard. */
export async function askEachShard<Answer>(
  shards: readonly ChosenShard[],
  ask: (contacts: Contacts) => Promise<Answer>,
): Promise<readonly (ChosenShard & { readonly answer: Answer })[]> {
  const answers = [];
  for (const shard of shards) {
    const answer = await ask(shard.contacts).catch((cause: unknown) => {
      if (!isScriptoriumError(cause) || shard.label === null) throw cause;
      const message = `${describe(shard.label, cause)}; no shard was changed`;
      throw new ScriptoriumError(cause.code, message, { cause, outcome: 'not-executed' });
    });
    answers.push({ ...shard, answer });
  }
  return answers;
}
