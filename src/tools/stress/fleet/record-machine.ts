/**
 * Gives a fleet a place for the load of records (../records/), and takes that place away after the run.
 *
 * The records go to named logs, which the key-value store of a fleet does not have. So the workers are restarted to
 * serve a named machine beside the store, and all clients of the run use that machine. Deleting the machine removes all
 * that the run has written. The change has a lease (arming.ts), so the hosts undo it by themselves if this process dies.
 */
import { fileURLToPath } from 'node:url';
import { randomHex } from '../../../base/random.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';
import { portableModule } from '../../../node/machine/bundle.ts';
import { archiveStats } from '../../../ops/archive/service/status.ts';
import { createMachine } from '../../../ops/operator/control/machines.ts';
import type { Contacts } from '../../../ops/operator/control/members.ts';
import { type Fleet, filesOf, type Server } from '../../fleet/fleet.ts';
import { untilHealthy } from '../../fleet/health.ts';
import { type Host, onEach, type Progress, withOutcome } from '../../fleet/host.ts';
import { syncFolder } from '../../fleet/install.ts';
import { putFile, sh } from '../../fleet/shell.ts';
import { scriptOf } from '../../fleet/supervision.ts';
import { EARLY_DATA_BLOBS, LOGS_AND_STORE } from '../own-cluster.ts';
import { applyUnderLease, type FaultInjection, UNLESS_REMOVED } from './arming.ts';

/** The machine's module, relative to the fleet's folder. An absolute path could contain a separator of `--serve`. */
const MODULE = 'run/stress-machine.mjs';
/** Leftover undo scripts run in the order of their names. This change must be undone after all faults. */
export const CHANGE_NAME = 'workers';
const DELETE_ATTEMPTS = 3;

/** Returns why the load of records would harm the cluster with this leader, or null if it would not. */
export function whyNoRecords(leader: WorkerStatus): string | null {
  if (archiveStats(leader)?.setting) return 'its archive would keep the gigabytes that the load writes';
  return leader.snapshots.logBytes === null ? 'it takes no snapshots, so the load would fill its disks' : null;
}

/**
 * Returns the change that makes a worker serve the machine `name`. Any worker that serves the machine may still create
 * it. So each host deletes the machine after its own worker has stopped serving it.
 */
function serving(fleet: Fleet, worker: Server, name: string): FaultInjection {
  const { host } = worker;
  const { start, stop } = fleet.commands(worker);
  const restartWith = (flags: readonly string[]): string =>
    ['umask 077', putFile(filesOf(worker).script, scriptOf(fleet, worker, flags)), syncFolder(host), stop, start].join(
      '\n',
    );
  return {
    host,
    apply: restartWith([
      '--key-value-store',
      '--serve',
      `${name}=${MODULE}`,
      '--flushing',
      JSON.stringify(EARLY_DATA_BLOBS),
    ]),
    undo: [
      UNLESS_REMOVED,
      restartWith([]),
      sh`rm -f ${host.path(MODULE)}
left=${DELETE_ATTEMPTS}
until said=$(${host.path('scriptorium')} machines delete ${name} --confirm ${name} --cluster ${host.path('cluster.json')} 2>&1); do
  case $said in *'no machine is called'*) break;; esac
  [ $((left -= 1)) -gt 0 ] || { echo "$said" >&2; exit 1; }
  sleep 1
done`,
    ].join('\n'),
  };
}

/** Starts the machine, and resolves with the number of its shard. `remove` may be called more than once. */
export async function startRecordMachine(
  fleet: Fleet,
  contacts: Contacts,
  progress: Progress,
  onExpired: (host: Host) => void,
) {
  // The name of a deleted machine cannot be used again.
  const name = `stress-${randomHex(4)}`;
  const input = await portableModule(fileURLToPath(LOGS_AND_STORE.module));
  await onEach(fleet.hosts, (host) => host.must('store the state machine', sh`cat > ${host.path(MODULE)}`, { input }));
  const undo = await applyUnderLease(
    CHANGE_NAME,
    fleet.workers.map((worker) => serving(fleet, worker, name)),
    onExpired,
  );
  const healthy = (): Promise<void> => untilHealthy(fleet, fleet.hosts[0]!, progress);
  const notRemoved = (error: unknown): never => {
    throw withOutcome(error, `The machine ${name} may still hold the run's records; the next \`stress\` removes it`);
  };
  let removed: Promise<void> | undefined;
  const remove = (): Promise<void> => (removed ??= undo().then(healthy, notRemoved));
  try {
    await healthy();
    const { firstShard: shard } = await createMachine(contacts, { name, shards: 1 });
    return { shard, remove };
  } catch (error) {
    await remove().catch(() => {}); // the watchdogs try again
    throw withOutcome(error, 'No fault was injected. If the hosts have an older package, run `fleet upgrade`');
  }
}
