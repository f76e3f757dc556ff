/**
 * `rollback`: takes a typed state machine back to the state and the code from before a migration.
 *
 * The old code replays the calls that were made since the migration. `rollback` first tries the replay on a copy of the
 * state. If any call is lost or gives a different result there, it proceeds only with `--accept-losses`.
 */
import type { RollbackReport } from '../../../apps/typed/format/rollback.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { formatCount, formatCounted } from '../../../base/format.ts';
import { carryOut, planEach } from '../../../roll-back.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { machineSettings, readSettings } from '../../options/machine-settings.ts';
import { filePath, text, toggle } from '../../options/options.ts';
import { eachShard, outputOf, readShards, type ShardOutput, someShards } from '../../options/shards.ts';
import { clusterOptions, json, machineAt, workers } from '../../options/shared.ts';
import { note, print, printable, withProgress } from '../../output.ts';
import { valueToJson } from './json.ts';

const SHOWN_CALLS = 10;
const SHOWN_CHARACTERS = 100;

const options = {
  to: text({ placeholder: 'version', rule: 'a version, like 1', test: (value) => /^[1-9]\d*$/.test(value) })({
    description: 'The version to roll back to. `scriptorium status` lists the available versions.',
  }),
  dryRun: toggle({ description: 'Only print what would happen to the calls that were made since the migration.' }),
  acceptLosses: toggle({ description: 'Proceed even if the old code cannot replay all calls with the same results.' }),
  machine: filePath({
    description:
      'The old module, if the scribes no longer have it. ' +
      "On each worker's host, it must be in the same directory as the new module.",
  }),
  machineSettings,
  shard: someShards,
  workers,
  ...clusterOptions,
  json,
};

/**
 * Formats a rollback's report. Lists the number of calls with each fate (such as replayed or lost), and then the first
 * few calls that are lost or give a different result.
 */
function describe(heading: string, { from, to, groups, calls }: RollbackReport): string {
  const lines = [`${heading} from version ${from} to ${to}; events, timers and idempotency keys stay as they are`];
  if (groups.length === 0) lines.push('  no calls were made since the migration');
  for (const { fate, count, name, why } of groups)
    lines.push(`  ${fate.padEnd(8)} ${formatCount(count).padStart(7)} ${name}${why && `: ${why}`}`);
  for (const { index, fate, name, input } of calls.slice(0, SHOWN_CALLS))
    lines.push(`  entry ${index}, ${fate}: ${name} ${valueToJson(input).slice(0, SHOWN_CHARACTERS)}`);
  if (calls.length > SHOWN_CALLS) lines.push(`  add --json to list ${formatCounted(calls.length, 'such call')}`);
  return lines.map((line) => printable(line)).join('\n');
}

export const rollback = defineCommand({
  name: 'rollback',
  examples: ['1 --dry-run', '1 --accept-losses', '1 --shard seats'],
  operands: ['to'],
  options,
  async run({ to, dryRun, acceptLosses, machine, machineSettings: given, workers: named, json: asJson, ...access }) {
    const module = machine === undefined ? undefined : (await machineAt('--machine', machine)).module;
    const source = { module, settings: readSettings(given) };
    const chosen = await readShards(access, named);
    const show = (output: ShardOutput, report: RollbackReport, done: boolean): number => {
      if (asJson) print(valueToJson(output.named({ done, ...report })));
      else output.print(describe(done ? 'rolled back' : 'would roll back', report));
      return EXIT.done;
    };
    note('trying the old code on a copy of the state');
    const shards = await withProgress('planning the rollback', planEach(chosen, Number(to), source));
    for (const { label } of chosen)
      if (!shards.some((shard) => shard.label === label)) note(`${label} still has version ${to}, and stays as it is`);
    const hasLosses = shards.some(
      ({ answer: { plan, isDone } }) => !isDone && plan.groups.some(({ fate }) => fate !== 'replayed'),
    );
    if (!dryRun && !acceptLosses && hasLosses) {
      for (const shard of shards) show(outputOf(shard), shard.answer.plan, shard.answer.isDone);
      const message =
        'some calls cannot be replayed with the same result, so nothing has changed; to proceed, add --accept-losses';
      throw new ScriptoriumError('CHANGE_REFUSED', message, { outcome: 'not-executed' });
    }
    return await eachShard(shards, async ({ label, contacts, answer: { plan, isDone } }, output) => {
      if (isDone || dryRun) return show(output, plan, isDone);
      note(describe(label === null ? 'rolling back' : `rolling back ${label}`, plan));
      return show(output, await withProgress('rolling back', carryOut(contacts, plan, source)), true);
    });
  },
});
