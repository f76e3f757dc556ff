/**
 * Makes a fleet (a cluster that `scriptorium fleet` has installed over ssh) the target of a stress run, which injects
 * one fault after another. No fault is injected unless all servers have caught up. A cluster that holds user data is
 * refused, unless the user has declared that data disposable.
 */

import { allEnded } from '../../../base/concurrency.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { scribeStatus, workerStatus } from '../../../net/rpc/status-queries.ts';
import { type Contacts, findLeader } from '../../../ops/operator/control/members.ts';
import { until } from '../../cluster/until.ts';
import type { Fleet } from '../../fleet/fleet.ts';
import { foreignData } from '../../fleet/foreign-data.ts';
import { untilHealthy, workersOf } from '../../fleet/health.ts';
import type { Progress } from '../../fleet/host.ts';
import { quote } from '../../fleet/shell.ts';
import { FAULT_NAMES, type FaultName } from '../faults.ts';
import { Random } from '../random.ts';
import type { RecordOptions } from '../records/plan.ts';
import type { Target } from '../target.ts';
import { hasFreshLease, runOn, undoLeftovers } from './arming.ts';
import { FLEET_FAULTS, RECOVERY_MILLIS } from './faults.ts';
import { type Inventory, obstacleOf, takeInventory, tool } from './inventory.ts';
import { doubtsAboutPath, measurePath } from './load-path.ts';
import { CHANGE_NAME, startRecordMachine, whyNoRecords } from './record-machine.ts';

export interface FleetOptions {
  /** Seeds the random choices of the faults. */
  readonly seed: number;
  /** The faults to inject. If the list is empty, the run uses all faults that the hosts support. */
  readonly faults: readonly FaultName[];
  /** The load of records, if the run has one. */
  readonly records?: RecordOptions | null;
  readonly allowReboot: boolean;
  /** True if the user has declared the cluster's data disposable. The check for existing data is then skipped. */
  readonly allowRandomCommands?: boolean;
  /** Shortens the log. Called once the fleet is known to hold no data of a user, and before any server restarts. */
  readonly compact?: () => Promise<void>;
  readonly onLeftOut: (fault: FaultName, reason: string) => void;
  readonly onWaiting: (text: string) => void;
}

/** The programs that a host needs to undo a fault by itself, even if this process dies (arming.ts). */
const ARMING = [tool('flock'), tool('setsid')];

/** Roughly how long the hosts take to reboot and serve again. */
const REBOOT_SECONDS = 45;

const refusal = (code: 'BAD_OPTION' | 'NOT_EMPTY' | 'UNREACHABLE', reason: string, remedy: string): ScriptoriumError =>
  new ScriptoriumError(code, `${reason}; no fault was injected: ${remedy}`, { outcome: 'not-executed' });

/** Returns the reason why a fault cannot be injected on these hosts, or null if it can. */
function whyNot(name: FaultName, inventories: readonly Inventory[], allowReboot: boolean): string | null {
  const fault = FLEET_FAULTS[name];
  if (fault === undefined) return 'only a cluster that this command starts itself supports this fault';
  if (name === 'power-loss' && !allowReboot) return 'it forces all hosts to reboot, which needs --allow-reboot';
  if (inventories.length < (fault.minHosts ?? 1)) return `it needs ${fault.minHosts} hosts`;
  for (const inventory of inventories) {
    const obstacle = obstacleOf(inventory, [...ARMING, ...(fault.needs ?? [])]);
    if (obstacle !== null) return `${inventory.host.name} cannot do it, because ${obstacle}`;
  }
  return null;
}

/** Returns the faults of the run. Throws BAD_OPTION if the hosts do not support a named fault, or support none. */
export function chooseFaults(
  inventories: readonly Inventory[],
  options: Omit<FleetOptions, 'seed' | 'onWaiting'>,
): FaultName[] {
  const { faults, allowReboot, onLeftOut } = options;
  const wanted = faults.length > 0 ? faults : FAULT_NAMES.filter((name) => name in FLEET_FAULTS);
  const chosen = wanted.filter((name) => {
    const reason = whyNot(name, inventories, allowReboot);
    if (reason === null) return true;
    if (faults.length > 0) throw refusal('BAD_OPTION', `--faults ${name}: ${reason}`, 'fix that, or omit this fault');
    onLeftOut(name, reason);
    return false;
  });
  if (chosen.length === 0)
    throw refusal('BAD_OPTION', 'these hosts support none of the faults', 'use --faults none to run only the checks');
  return chosen;
}

/** Waits until another fault is safe: there is a leader, and every server is ready and has all committed entries. */
async function untilCaughtUp({ servers }: Fleet, contacts: Contacts): Promise<void> {
  const { commitIndex } = (await findLeader(contacts, RECOVERY_MILLIS)).status;
  const reached = async (role: string, address: string): Promise<number> => {
    if (role === 'worker') return (await workerStatus(address, contacts))?.appliedIndex ?? -1;
    const status = await scribeStatus(address, contacts);
    return status?.notReady === null ? status.durableIndex : -1;
  };
  for (const { id, role, host, address } of servers) {
    const hasAll = async () => (await reached(role, address)) >= commitIndex || undefined;
    await until(`${role} ${id} on ${host.name} to catch up`, hasAll, RECOVERY_MILLIS);
  }
}

const unreachable = ({ message }: Error): never => {
  throw refusal('UNREACHABLE', message, 'see `scriptorium fleet status`');
};

/** Undoes faults that an earlier run has left behind. Call it first: such a fault may make the cluster unreachable. */
export async function healFleet(fleet: Fleet): Promise<void> {
  const leases = await allEnded(fleet.hosts.map((host) => hasFreshLease(host, CHANGE_NAME))).catch(unreachable);
  if (leases.includes(true))
    throw refusal(
      'NOT_EMPTY',
      'another run of `stress` is using this fleet',
      'end that run, or wait a minute if it was killed',
    );
  const undone = await allEnded(fleet.hosts.map(undoLeftovers)).catch(unreachable);
  if (undone.includes(true)) await untilHealthy(fleet, fleet.hosts[0]!, () => {}).catch(unreachable);
}

/** Describes the disk of the host with the least free space. */
export async function smallestDiskOf({ hosts }: Fleet) {
  const disks = hosts.map(async (host) => {
    const printed = await runOn(host, 'read the free space', `echo $(($(stat -f -c '%a * %S' ${quote(host.root)})))`);
    return { name: `the disk of ${host.name}`, freeBytes: Number(printed.trim().split('\n').at(-1)), scribes: 1 };
  });
  return (await allEnded(disks).catch(unreachable)).toSorted((left, right) => left.freeBytes - right.freeBytes)[0]!;
}

/** Prepares the fleet for the load of records, and returns the fields of the target that this changes. */
async function prepareForRecords(
  fleet: Fleet,
  contacts: Contacts,
  { tls }: Target,
  { records, onWaiting }: FleetOptions,
): Promise<Partial<Target>> {
  if (!records) return {};
  const doubts = doubtsAboutPath(await measurePath(contacts, tls), records);
  onWaiting('restarting the workers with a temporary state machine for the records');
  const progress: Progress = (_, text) => onWaiting(text);
  const { shard, remove } = await startRecordMachine(fleet, contacts, progress, ({ name }) => {
    const doubt = `${name} lost contact with this run, and deleted the run's records. Later failures say nothing about the cluster.`;
    doubts.unshift(doubt);
    onWaiting(doubt);
  });
  const end = (): Promise<void> => remove().catch(({ message }) => onWaiting(message));
  await untilCaughtUp(fleet, { ...contacts, shard }).catch((error) => end().then(() => unreachable(error)));
  return { shards: [shard], isStoreShared: true, doubts, cleanUp: remove, end };
}

/**
 * Returns a target that injects faults into the fleet.
 * @param joined - The same cluster as a target without faults, from `joinCluster` (../running-cluster.ts).
 */
export async function stressFleet(
  fleet: Fleet,
  contacts: Contacts,
  joined: Target,
  options: FleetOptions,
): Promise<Target> {
  const { status: leader } = await findLeader(contacts);
  // The user's consent covers only the state machine that the run calls, and never a named machine.
  const [named] = (leader.configuration.machines ?? []).map(({ name }) => `the machine ${name}`);
  const data = named ?? (options.allowRandomCommands ? null : await foreignData(joined.workers, joined.tls));
  if (data !== null)
    throw refusal('NOT_EMPTY', `this cluster holds ${data}`, 'use another fleet, or --faults none to only run checks');
  const harm = options.records ? whyNoRecords(leader) : null;
  if (harm !== null)
    throw refusal(
      'BAD_OPTION',
      `this fleet cannot take the load of records, because ${harm}`,
      'leave the load out with --workloads store',
    );
  const inventories = await allEnded(fleet.hosts.map((host) => takeInventory(host, fleet))).catch(unreachable);
  const faults = chooseFaults(inventories, options);
  await untilCaughtUp(fleet, contacts).catch(unreachable);
  // The files that `fleet up` has installed may still be only in the page cache, where a reboot would lose them.
  if (faults.includes('power-loss'))
    await allEnded(fleet.hosts.map((host) => runOn(host, 'sync', `sync -f ${quote(host.root)} /etc`)));
  // A power loss has two variants that alternate: with and without frozen disks (`losePower` in faults.ts). List the
  // fault twice, so that both variants occur.
  if (faults.includes('power-loss')) faults.push('power-loss');
  await options.compact?.();
  const prepared = await prepareForRecords(fleet, contacts, joined, options);
  // A fault that aims at the leader takes the leader of the shard that has the load.
  const [shard = 0] = prepared.shards ?? [];
  const loaded = { ...contacts, shard };
  return {
    ...joined,
    ...prepared,
    workers: workersOf(fleet),
    verify: () => fleet.hosts[0]!.scriptorium(['verify', '--cluster', 'cluster.json']),
    healthy: () => untilHealthy(fleet, fleet.hosts[0]!, (_, text) => options.onWaiting(text)),
    hostNames: Object.fromEntries(fleet.hosts.map(({ address, name }) => [address, name])),
    faults: {
      names: faults,
      typicalSeconds: { 'power-loss': REBOOT_SECONDS },
      hasLongOutages: faults.includes('power-loss'),
      inject(name: FaultName, earlier) {
        const random = new Random(options.seed + earlier.length + 1);
        const round = earlier.filter((fault) => fault.name === name).length;
        return FLEET_FAULTS[name]!.strike({ fleet, contacts: loaded, inventories, random, round });
      },
      async caughtUp() {
        await untilCaughtUp(fleet, contacts);
        if (shard !== 0) await untilCaughtUp(fleet, loaded);
      },
    },
  };
}
