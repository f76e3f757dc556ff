/** The option `--machine`: a file with a state machine, or the name of one that comes with this program. */
import { existsSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { badOption, filePath } from './options.ts';

/** The name by which programs import what belongs to the state machine. */
const NAMED_LOGS_PACKAGE = 'scriptorium/logs';

export interface MachineModule {
  readonly name?: string;
  readonly module: URL;
}

export const machineOption = filePath({
  description: `State-machine module, or ${NAMED_LOGS_PACKAGE} for named logs; without it the key-value store.`,
});

/** Rejects with BAD_OPTION if there is no such file. */
export async function machineAt(option: string, given: string): Promise<MachineModule> {
  if (given === NAMED_LOGS_PACKAGE) return (await import('../../apps/logs/module.ts')).NAMED_LOGS;
  if (!existsSync(given)) throw badOption(`${option}: there is no file ${given}`);
  return { module: pathToFileURL(given) };
}
