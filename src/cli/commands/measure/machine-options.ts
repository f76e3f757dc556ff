/** The options with which `bench`, `tune` and `stress` run the user's own state machine. */
import { existsSync } from 'node:fs';
import { loadMachine, type UserMachine } from '../../../tools/machine/calls.ts';
import { machineSettings, readSettings } from '../../options/machine-settings.ts';
import { badOption, filePath, type Settings, toggle } from '../../options/options.ts';

export const machineOptions = {
  machine: filePath({
    description: 'Your state machine: the load is a mix of its commands, with inputs generated from their schemas.',
  }),
  machineSettings,
  calls: filePath({
    description: 'Module that exports `commands` (inputs for the load) and `invariants`; needs --machine.',
  }),
  allowRandomCommands: toggle({
    description: 'Allow the load of --machine on a running cluster, whose state it changes permanently.',
  }),
};

/** Loads the user's state machine and the module of `--calls`. Resolves with null if `--machine` is not given. */
export async function machineOf(settings: Settings<typeof machineOptions>, seed?: number): Promise<UserMachine | null> {
  const { machine, calls, allowRandomCommands } = settings;
  for (const [option, file] of Object.entries({ machine, calls }))
    if (file !== undefined && !existsSync(file)) throw badOption(`--${option}: there is no file ${file}`);
  const given = readSettings(settings.machineSettings);
  if (machine !== undefined) return await loadMachine({ machine, settings: given, calls, allowRandomCommands, seed });
  if (given !== undefined) throw badOption('--machine-settings needs --machine');
  if (calls !== undefined || allowRandomCommands) throw badOption('--calls and --allow-random-commands need --machine');
  return null;
}
