/** Implements `state` and `upgrade-code --dry-run`, which print a part of a typed machine's state, page by page. */

import { answerOf } from '../../../apps/typed/client/outcomes.ts';
import { readState, stateQuery } from '../../../apps/typed/client/state.ts';
import { MAX_PAGE_ENTRIES, type StatePage } from '../../../apps/typed/format/state.ts';
import { aimedAt } from '../../../base/alarms/shard-advice.ts';
import type { Contacts } from '../../../ops/operator/control/members.ts';
import { dryRunMachine } from '../../../ops/operator/control/upgrade-code.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { integer, text } from '../../options/options.ts';
import { type ShardOutput, shardContacts } from '../../options/shards.ts';
import { json } from '../../options/shared.ts';
import { note, print, printable, withProgress } from '../../output.ts';
import { connectTo, DEADLINE_MILLIS } from '../logs/reach-logs.ts';
import { valueToJson } from './json.ts';

export const statePath = text({ placeholder: 'path', rule: 'not empty', test: (value) => value !== '' });

const ABRIDGED = 'parts that end with "… more" are cut short; give their path to see them';

export const state = defineCommand({
  name: 'state',
  examples: ['accounts.ada', 'accounts --offset 100 --limit 20'],
  optionalOperand: 'path',
  options: {
    path: statePath({ description: 'The part of the state to print, like accounts.ada.holds[0] or users["a@b.org"].' }),
    offset: integer({ description: 'Entries to skip.', minimum: 0, maximum: 2 ** 30, defaultValue: 0 }),
    limit: integer({
      description: 'Largest number of entries to print.',
      minimum: 1,
      maximum: MAX_PAGE_ENTRIES,
      defaultValue: 100,
    }),
    ...shardContacts,
    json,
  },
  async run(settings) {
    const { path, offset: from, limit } = settings;
    await using client = await connectTo(settings, 'which was not made by defineMachine, so its state cannot be shown');
    const page = await readState(client, { path, from, limit, deadlineMillis: DEADLINE_MILLIS });
    print(settings.json ? valueToJson(page) : valueToJson(page.value, process.stdout.isTTY ? 2 : 0));
    if (settings.json) return EXIT.done;
    if (page.next !== null) note(`${page.next - from} of ${page.size}; the next page is --offset ${page.next}`);
    if (page.isAbridged) note(ABRIDGED);
    return EXIT.done;
  },
});

interface DryRunRequest {
  readonly machine: string;
  readonly path: string | undefined;
  readonly asJson: boolean;
  readonly settings: object | undefined;
}

/**
 * Tries the new code in the module `machine` on a copy of the state. Prints the state at `path` before and after the
 * upgrade, and whether the new code passes the dry run. Returns the exit code.
 */
export async function dryRun(
  contacts: Contacts,
  { machine, path, asJson, settings }: DryRunRequest,
  output: ShardOutput,
): Promise<number> {
  const running = dryRunMachine(contacts, machine, stateQuery({ path }), settings);
  const { refusal: why, ...answers } = await withProgress('trying the new code on a copy of the state', running);
  const refusal = why && aimedAt(output.label ?? undefined, why);
  const pages = { before: pageIn(answers.before), after: pageIn(answers.after) };
  if (asJson) print(valueToJson(output.named({ ...pages, refusal })));
  else {
    for (const [when, page] of Object.entries(pages)) if (page !== null) output.print(`${when}${described(page)}`);
    output.print(
      refusal === null ? 'the code passes the dry run; nothing has changed' : `refused: ${printable(refusal)}`,
    );
  }
  return refusal === null ? EXIT.done : EXIT.foundWrong;
}

/**
 * Decodes the answer to a state query. An error is returned instead of thrown, because it need not mean that the dry
 * run has failed: if a migration moves data, the path exists only before or only after the migration.
 */
function pageIn(answer: Uint8Array | null): StatePage | { readonly error: string } | null {
  try {
    return answer === null ? null : (answerOf('state', answer) as StatePage);
  } catch (error) {
    return { error: (error as Error).message };
  }
}

function described(page: StatePage | { readonly error: string }): string {
  if ('error' in page) return `: ${printable(page.error)}`;
  const part = page.next === null ? '' : `, the first ${page.next} of ${page.size}`;
  return ` (version ${page.version}${part}): ${valueToJson(page.value, 2)}`;
}
