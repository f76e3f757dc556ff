/** `timers failed | retry | drop`: lists, retries or removes a typed machine's failed timers, whose command threw. */

import { type FailedTimer, failedTimersOf } from '../../../apps/typed/client/failed-timers.ts';
import { SKIPPED } from '../../../apps/typed/timers/format.ts';
import { formatCounted } from '../../../base/format.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { badOption, integer, toggle } from '../../options/options.ts';
import { shardContacts } from '../../options/shards.ts';
import { note, print, printAll } from '../../output.ts';
import { connectTo, DEADLINE_MILLIS } from '../logs/reach-logs.ts';
import { valueToJson } from './json.ts';

const NOT_TYPED = 'which was not made by defineMachine: nothing was done';
const DEADLINE = { deadlineMillis: DEADLINE_MILLIS };
/** How many timers are retried or dropped in one call. */
const BATCH = 200;

const parent = 'timers';

const failed = defineCommand({
  parent,
  name: 'failed',
  summary: 'print each timer whose command has thrown, with its error, as a line of JSON',
  examples: ['--cluster cluster.json'],
  options: shardContacts,
  async run(settings) {
    await using client = await connectTo(settings, NOT_TYPED);
    const lineOf = (timer: FailedTimer) => [Buffer.from(`${valueToJson(timer)}\n`)];
    await printAll(process.stdout, () => failedTimersOf(client).list(DEADLINE), lineOf);
    return EXIT.done;
  },
});

/** Defines `timers retry` or `timers drop`. `outcome` completes the final message: "3 timers …". */
const resolving = (name: 'retry' | 'drop', summary: string, outcome: string) =>
  defineCommand({
    parent,
    name,
    summary,
    examples: ['--number 17', '--all'],
    options: {
      number: integer({
        description: 'Number of the timer, as `timers failed` prints it.',
        unit: 'number',
        minimum: 0,
        maximum: Number.MAX_SAFE_INTEGER,
      }),
      all: toggle({ description: 'Apply the command to all failed timers.' }),
      ...shardContacts,
    },
    async run(settings) {
      const { number, all } = settings;
      if (all === (number !== undefined)) throw badOption('give either --number or --all');
      await using client = await connectTo(settings, NOT_TYPED);
      const timers = failedTimersOf(client);
      const batch: number[] = [];
      let count = 0;
      for await (const timer of timers.list(DEADLINE)) {
        if (!all && timer.number !== number) continue;
        // The error SKIPPED marks a timer that crashed the workers until an operator skipped it. `--all` must not fire
        // such a timer again.
        if (all && name === 'retry' && timer.error === SKIPPED) {
          note(
            `timer ${timer.number} was not retried, because it has crashed the workers; ` +
              `fix its code, and then retry it with --number ${timer.number}`,
          );
          continue;
        }
        // Print the timer before changing it, so that a timer that is dropped by mistake can be set again.
        print(valueToJson(timer));
        if (batch.push(timer.number) === BATCH) count += await timers[name](batch.splice(0), DEADLINE);
      }
      if (batch.length > 0) count += await timers[name](batch, DEADLINE);
      if (!all && count === 0) throw badOption(`no failed timer has the number ${number}; see \`timers failed\``);
      note(`${formatCounted(count, 'timer')} ${outcome}`);
      return EXIT.done;
    },
  });

export const TIMER_COMMANDS = [
  failed,
  resolving('retry', 'fire failed timers again', 'due now; run `timers failed` to see if any fails again'),
  resolving('drop', 'permanently remove failed timers', 'dropped'),
];
