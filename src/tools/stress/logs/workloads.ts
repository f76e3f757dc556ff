/** The workloads of named logs, by name. */
import { ScriptoriumError } from '../../../base/errors.ts';
import { openTyped } from '../typed/workload.ts';
import type { OpenWorkload } from '../workload.ts';
import { openGroups } from './groups.ts';
import { watchPacking } from './packing.ts';

export const LOG_WORKLOADS = ['streams', 'groups', 'typed'] as const;

const STOCK_CLIENT = '@durable-streams/client';

async function loadStreams(): Promise<OpenWorkload> {
  try {
    return (await import('./streams.ts')).openStreams;
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code !== 'ERR_MODULE_NOT_FOUND') throw cause;
    const remedy = `run \`npm install ${STOCK_CLIENT}\` where scriptorium is installed`;
    throw new ScriptoriumError('BAD_OPTION', `--workloads streams needs the protocol's own client: ${remedy}`, {
      cause,
    });
  }
}

/** Rejects with BAD_OPTION if one needs a package that is not installed. */
export async function loadLogWorkloads(names: readonly (typeof LOG_WORKLOADS)[number][]): Promise<OpenWorkload[]> {
  const named = await Promise.all(
    names.map((name) => (name === 'streams' ? loadStreams() : { groups: openGroups, typed: openTyped }[name])),
  );
  return [...named, watchPacking];
}
