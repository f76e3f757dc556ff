/** A fleet that is harmed once in each phase. Nothing is done to it before it is known to be whole, and to hold nobody's data. */

import { allEnded } from '../../../base/concurrency.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { scribeStatus, workerStatus } from '../../../net/rpc/status-queries.ts';
import { type Contacts, findLeader } from '../../../ops/operator/control/members.ts';
import { until } from '../../cluster/until.ts';
import type { Fleet } from '../../fleet/fleet.ts';
import { foreignData } from '../../fleet/foreign-data.ts';
import { untilHealthy, workersOf } from '../../fleet/health.ts';
import { quote } from '../../fleet/shell.ts';
import { FAULT_NAMES, type FaultName, orderOf } from '../faults.ts';
import { Random } from '../random.ts';
import type { Target } from '../target.ts';
import { runOn, undoLeftovers } from './arming.ts';
import { FLEET_FAULTS, RECOVERY_MILLIS } from './faults.ts';
import { type Inventory, obstacleOf, takeInventory, tool } from './inventory.ts';

export interface FleetOptions {
  /** Decides which faults come, and in which order. */
  readonly seed: number;
  /** If none is named, all come that the hosts can do. */
  readonly faults: readonly FaultName[];
  readonly allowReboot: boolean;
  /** The user has said that nobody needs the state. */
  readonly allowRandomCommands?: boolean;
  readonly onLeftOut: (fault: FaultName, reason: string) => void;
  readonly onWaiting: (text: string) => void;
}

const ARMING = [tool('flock'), tool('setsid')];

const refusal = (code: 'BAD_OPTION' | 'NOT_EMPTY' | 'UNREACHABLE', reason: string, remedy: string): ScriptoriumError =>
  new ScriptoriumError(code, `${reason}; no fault was made: ${remedy}`, { outcome: 'not-executed' });

function whyNot(name: FaultName, inventories: readonly Inventory[], allowReboot: boolean): string | null {
  const fault = FLEET_FAULTS[name];
  if (fault === undefined) return 'only a cluster that this command starts itself can have it';
  if (name === 'power-loss' && !allowReboot) return 'it forces all hosts to reboot, which needs --allow-reboot';
  if (inventories.length < (fault.minHosts ?? 1)) return `it needs ${fault.minHosts} hosts`;
  for (const one of inventories) {
    const obstacle = obstacleOf(one, [...ARMING, ...(fault.needs ?? [])]);
    if (obstacle !== null) return `${one.host.name} cannot do it, because ${obstacle}`;
  }
  return null;
}

/** Throws BAD_OPTION if a fault is named that cannot be made, or if none is left. */
export function chooseFaults(
  inventories: readonly Inventory[],
  options: Omit<FleetOptions, 'seed' | 'onWaiting'>,
): FaultName[] {
  const { faults, allowReboot, onLeftOut } = options;
  const wanted = faults.length > 0 ? faults : FAULT_NAMES.filter((name) => name in FLEET_FAULTS);
  const chosen = wanted.filter((name) => {
    const reason = whyNot(name, inventories, allowReboot);
    if (reason === null) return true;
    if (faults.length > 0) throw refusal('BAD_OPTION', `--faults ${name}: ${reason}`, 'change that, or leave it out');
    onLeftOut(name, reason);
    return false;
  });
  if (chosen.length === 0) throw refusal('BAD_OPTION', 'these hosts can do no fault', '--faults none only checks');
  return chosen;
}

/** Resolves when a worker leads, and every server counts and has what was committed: one more fault loses nothing. */
async function whole({ servers }: Fleet, contacts: Contacts): Promise<void> {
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

/** A fault that an earlier run has left may keep the cluster from answering at all. */
export async function healFleet(fleet: Fleet): Promise<void> {
  const undone = await allEnded(fleet.hosts.map(undoLeftovers)).catch(unreachable);
  if (undone.includes(true)) await untilHealthy(fleet, fleet.hosts[0]!, () => {}).catch(unreachable);
}

/** Adds faults to `joined`, which is the same cluster as `joinCluster` gives it. */
export async function stressFleet(
  fleet: Fleet,
  contacts: Contacts,
  joined: Target,
  options: FleetOptions,
): Promise<Target> {
  const data = options.allowRandomCommands ? null : await foreignData(joined.workers, joined.tls);
  if (data !== null)
    throw refusal('NOT_EMPTY', `this cluster holds ${data}`, 'use another fleet, or --faults none, which only checks');
  const inventories = await allEnded(fleet.hosts.map((host) => takeInventory(host, fleet))).catch(unreachable);
  const faults = chooseFaults(inventories, options);
  await whole(fleet, contacts).catch(unreachable);
  // What `fleet up` has installed may be only in the page cache yet.
  if (faults.includes('power-loss'))
    await allEnded(fleet.hosts.map((host) => runOn(host, 'sync', `sync -f ${quote(host.root)} /etc`)));
  if (faults.includes('power-loss')) faults.push('power-loss'); // it comes in two kinds, by turns
  const next = orderOf(options.seed, faults);
  return {
    ...joined,
    workers: workersOf(fleet),
    verify: () => fleet.hosts[0]!.scriptorium(['verify', '--cluster', 'cluster.json']),
    healthy: () => untilHealthy(fleet, fleet.hosts[0]!, (_, text) => options.onWaiting(text)),
    minFaults: faults.length,
    async phase(timeline, served, isValid) {
      const name = next();
      // The last reads of a chapter give up sooner than a host may boot.
      if (name === 'power-loss' && !(await isValid())) return null;
      const random = new Random(options.seed + timeline.faults.length + 1);
      const round = timeline.faults.filter((fault) => fault.name === name).length;
      return await timeline.during(
        name,
        () => FLEET_FAULTS[name]!.strike({ fleet, contacts, inventories, random, round }),
        () => whole(fleet, contacts).then(served),
      );
    },
  };
}
