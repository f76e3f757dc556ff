/** Helpers that load a state machine from source text and run `stress` with it on a small real cluster. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { ANYBODY } from '../../../src/net/rpc/status-queries.ts';
import { Cluster } from '../../../src/tools/cluster/cluster.ts';
import { loadMachine, type UserMachine } from '../../../src/tools/machine/calls.ts';
import { openMachine } from '../../../src/tools/stress/machine/workload.ts';
import { runStress } from '../../../src/tools/stress/run.ts';
import { joinCluster } from '../../../src/tools/stress/running-cluster.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';

export function moduleWith(text: string, extension = 'mjs'): string {
  const path = join(temporaryDirectory(), `module.${extension}`);
  writeFileSync(path, text);
  return path;
}

export const load = (machine: string, calls: string): Promise<UserMachine> =>
  loadMachine({ machine, calls: moduleWith(calls), allowRandomCommands: true });

export async function stressOn(context: TestContext, path: string) {
  const flags = ['--allow-buffered'];
  const cluster = await Cluster.start({
    machine: path,
    scribes: 1,
    workers: 1,
    settings: { allowBuffered: true },
    scribeFlags: flags,
  });
  context.after(() => cluster.end());
  const contacts = { ...ANYBODY, scribes: [], workers: [(await cluster.leader()).address] };
  const stress = async (machine: UserMachine): Promise<string> => {
    const { verdict, report } = await runStress(await joinCluster(cluster.clusterFile, contacts, undefined, machine), {
      seconds: 0,
      seed: 1,
      directory: temporaryDirectory(),
      workloads: [(given) => openMachine(machine, given)],
    });
    return `${verdict}: ${report}`;
  };
  return Object.assign(stress, { workers: contacts.workers });
}
