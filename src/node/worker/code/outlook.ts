/**
 * Tells any worker what the automatic deploy of its own code waits for. Only the leader deploys, and only the leader
 * knows all workers, so the answer comes from the leader's status. It is for people and for giving up early. It may be
 * a moment out of date, and no decision about the state depends on it.
 */

import type { MachineCode } from '../../../core/types.ts';
import { hostAndPort } from '../../../net/address.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';
import type { CodeLibrary } from '../../machine/programs/library.ts';
import type { RunningWorker } from '../running-worker.ts';

export interface DeployOutlook {
  /** True if waiting does not help, because somebody must change the code or the cluster first. */
  readonly isRefused: boolean;
  readonly reason: string;
}

/** The code that a worker was started with (`library.own`), and the code that the log names. */
export interface WorkerCodes {
  readonly library: CodeLibrary;
  readonly running: MachineCode;
  outlook(): Promise<DeployOutlook>;
}

const waitsFor = (what: string): DeployOutlook => ({ isRefused: false, reason: `the deploy waits for ${what}` });

/** @param own - The status of this worker's deploy. Null if the worker does not want its code deployed. */
export async function deployOutlook(worker: RunningWorker, own: WorkerStatus['deploy']): Promise<DeployOutlook> {
  const { driver, peers, learners } = worker;
  if (own === null) {
    const remedy = 'restart this node with the running code, or deploy its code with `scriptorium upgrade-code`';
    return { isRefused: true, reason: `an operator has replaced this code, so it is not deployed again; ${remedy}` };
  }
  const { leader, leads } = driver.clusterView;
  const asked = leads || leader === null ? [] : await peers.workers([leader.address]);
  if (!leads && asked[0] === undefined) return waitsFor('a leader');
  const deploy = asked[0] === undefined ? own : asked[0].status.deploy;
  if (deploy?.wanted === own.wanted && deploy.refusal !== null)
    return { isRefused: true, reason: `the deploy was refused: ${deploy.refusal}` };
  const followers = asked[0]?.status.workers.map(({ address }) => address) ?? learners();
  const lagging = [...asked, ...(await peers.workers(followers))]
    .filter(({ status }) => status.startedCode !== own.wanted)
    .map(({ address }) => hostAndPort(address));
  if (lagging.length > 0) return waitsFor(`${listed(lagging)} to be restarted with this code`);
  if (deploy?.waitsFor !== undefined) return waitsFor(`${listed(deploy.waitsFor)}, where no worker answers`);
  return waitsFor('its dry run');
}

const listed = (addresses: readonly string[]): string => [...new Set(addresses)].sort().join(', ');
