/** `upgrade-code`: replaces the state machine of a running cluster. */
import { existsSync } from 'node:fs';
import { KEY_VALUE_STORE } from '../../../apps/kv/machine.ts';
import { NAMED_LOGS } from '../../../apps/logs/module.ts';
import { findLeader } from '../../../ops/operator/control/members.ts';
import { upgradeMachine } from '../../../ops/operator/control/upgrade-code.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { readSettings, settingsOption } from '../../options/machine-settings.ts';
import { badOption, filePath, toggle } from '../../options/options.ts';
import { accessOptions, cluster, json, readContacts, workers } from '../../options/shared.ts';
import { print, printJson } from '../../output.ts';
import { dryRun, statePath } from '../../services/typed/state.ts';

const options = {
  machine: filePath({
    description: 'The new state-machine module. It must lie beside the old one on the host of the leader.',
  }),
  machineSettings: settingsOption({
    description: 'Its settings: a JSON object, or a file with one; without it those that are in force.',
  }),
  replay: toggle({
    description: 'The new module builds the state from the log; for old code without a working snapshot.',
  }),
  dryRun: toggle({ description: 'Only try it on a copy of the state, and show what a typed machine makes of that.' }),
  path: statePath({ description: 'Which part of the state --dry-run shows, as for `state`.' }),
  cluster,
  workers,
  ...accessOptions,
  json,
};

export const upgradeCode = defineCommand({
  name: 'upgrade-code',
  examples: ['--cluster data/cluster.json --machine counter-2.js'],
  options,
  async run({ machine, machineSettings, replay, dryRun: isDry, path, workers: named, json: asJson, ...access }) {
    if (machine === undefined) throw badOption('--machine is needed');
    if (!existsSync(machine)) throw badOption(`--machine: there is no file ${machine}`);
    if (isDry && replay) throw badOption('--dry-run does not go with --replay; `scriptorium replay` tries that');
    if (path !== undefined && !isDry) throw badOption('--path needs --dry-run');
    const given = readSettings(machineSettings);
    const contacts = await readContacts(access, named);
    const { status } = await findLeader(contacts);
    if (status.machine === KEY_VALUE_STORE.name || status.machine === NAMED_LOGS.name)
      throw badOption(`--machine: these workers run the ${status.machine} of this program, which cannot be replaced`);
    if (status.engine !== undefined)
      throw badOption(
        `--machine: these workers run ${status.machine}; to replace it, restart one worker after the other`,
      );
    const settings = given ?? status.machineSettings;
    if (isDry) return await dryRun(contacts, machine, path, asJson, settings);
    const { id, machine: name } = await upgradeMachine(contacts, machine, replay, settings);
    if (asJson) printJson({ machine: name, snapshotIndex: id.index });
    else print(`${name} runs the code of ${machine} now; a snapshot of its state at entry ${id.index} is stored`);
    return EXIT.done;
  },
});
