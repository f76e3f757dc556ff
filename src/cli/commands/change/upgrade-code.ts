/**
 * `upgrade-code`: replaces the code of the state machine in a running cluster, at one entry of the log. With
 * `--dry-run` the new code is only tried on a copy of the state.
 */
import { existsSync } from 'node:fs';
import { KEY_VALUE_STORE } from '../../../apps/kv/machine.ts';
import { NAMED_LOGS } from '../../../apps/logs/module.ts';
import { askEachShard } from '../../../ops/operator/control/each-shard.ts';
import { type Contacts, findLeader } from '../../../ops/operator/control/members.ts';
import { tryMachine, upgradeMachine } from '../../../ops/operator/control/upgrade-code.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { readSettings, settingsOption } from '../../options/machine-settings.ts';
import { badOption, filePath, toggle } from '../../options/options.ts';
import { eachShard, readShards, someShards } from '../../options/shards.ts';
import { clusterOptions, json, workers } from '../../options/shared.ts';
import { printJson, withProgress } from '../../output.ts';
import { dryRun, statePath } from '../../services/typed/state.ts';

const options = {
  machine: filePath({
    description: "The new state-machine module. It must be in the old module's directory on the leader's host.",
  }),
  machineSettings: settingsOption({
    description: 'Settings of the new module, as a JSON object or a JSON file; by default the current settings.',
  }),
  replay: toggle({
    description:
      'Rebuild the state by replaying the log in the new module; use this if the old code cannot take a snapshot.',
  }),
  dryRun: toggle({
    description:
      'Only try the new module on a copy of the state; for a typed machine, print the state before and after.',
  }),
  path: statePath({ description: 'Which part of the state --dry-run shows, as in `scriptorium state`.' }),
  shard: someShards,
  workers,
  ...clusterOptions,
  json,
};

export const upgradeCode = defineCommand({
  name: 'upgrade-code',
  examples: ['--cluster data/cluster.json --machine counter-2.js', '--machine seats-2.js --shard seats'],
  options,
  async run({ machine, machineSettings, replay, dryRun: isDry, path, workers: named, json: asJson, ...access }) {
    if (machine === undefined) throw badOption('--machine is needed');
    if (!existsSync(machine)) throw badOption(`--machine: there is no file ${machine}`);
    if (isDry && replay)
      throw badOption('--dry-run cannot be combined with --replay; to try a replay, run `scriptorium replay`');
    if (path !== undefined && !isDry) throw badOption('--path requires --dry-run');
    const given = readSettings(machineSettings);
    const shards = await askEachShard(await readShards(access, named), (contacts) => settingsFor(contacts, given));
    if (isDry)
      return await eachShard(shards, ({ contacts, answer: settings }, output) =>
        dryRun(contacts, { machine, path, asJson, settings }, output),
      );
    // A deploy that the state of the last shard refuses should not leave the other shards with the new code.
    if (shards.length > 1 && !replay)
      await withProgress(
        'trying the new code in every shard',
        askEachShard(shards, async (contacts) => tryMachine(contacts, machine, await settingsFor(contacts, given))),
      );
    return await eachShard(shards, async ({ contacts, answer: settings }, output) => {
      const upgrading = upgradeMachine(contacts, machine, replay, settings);
      const { id, machine: name } = await withProgress('deploying the new code', upgrading);
      if (asJson) printJson(output.named({ machine: name, snapshotIndex: id.index }));
      else
        output.print(`${name} now runs the code of ${machine}; a snapshot of its state at entry ${id.index} is stored`);
      return EXIT.done;
    });
  },
});

/** Returns the settings that the new code will have. Rejects if the running state machine cannot be replaced. */
async function settingsFor(contacts: Contacts, given: object | undefined): Promise<object | undefined> {
  const { status } = await findLeader(contacts);
  if (status.machine === KEY_VALUE_STORE.name || status.machine === NAMED_LOGS.name)
    throw badOption(`--machine: these workers run the built-in ${status.machine}, which cannot be replaced`);
  if (status.engine !== undefined)
    throw badOption(`--machine: these workers run ${status.machine}; to replace it, restart them one at a time`);
  return given ?? status.machineSettings;
}
