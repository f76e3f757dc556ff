/** Exports of `scriptorium` whose code is loaded at their first call, since most programs never make one. */
import type { RollbackReport } from './apps/typed/format/rollback.ts';
import type { BareWorker, WorkerOverrides } from './node/worker/node.ts';
import type { CommittedCommand, CommittedOptions } from './ops/operator/control/committed-commands.ts';
import type { RollbackOptions } from './roll-back.ts';
import type { StartWorkerOptions, WorkerNodeOptions } from './start-worker.ts';

/**
 * A worker in this process: it runs the state machine, and may lead. If it does not lead, it forwards proposals to the
 * leader. When the state machine's thread dies, it rebuilds the state from the log in a new thread.
 */
export interface WorkerNode extends BareWorker {}

/** Starts a worker in this process. */
export const WorkerNode = {
  /**
   * Loads the state machine and listens. It does not wait for scribes: `ready` does.
   * @example
   *   const machine = { module: new URL('./machine.js', import.meta.url) };
   *   const [clusterId, scribes] = [cluster.clusterId, cluster.scribes.map(({ address }) => address)];
   *   await WorkerNode.start({ workerId: 'w1', clusterId, scribes, host: '127.0.0.1', port: 7120, machine });
   * @throws BAD_OPTION, BAD_CERTIFICATE, PORT_IN_USE, ADDRESS_UNAVAILABLE, NOT_BUILT; STATE_MACHINE_FAILED
   * if the module cannot be loaded.
   */
  async start(options: WorkerNodeOptions, overrides?: WorkerOverrides): Promise<WorkerNode> {
    return await (await import('./start-worker.ts')).WorkerNode.start(options, overrides);
  },
};

/**
 * Starts a worker in this process, for the cluster of a file that `scriptorium init` or `dev` has written. The file is read
 * once. It does not wait for scribes: calls do, until their deadline.
 * @example
 *   const machine = { module: new URL('./seats.js', import.meta.url) };
 *   await startWorker('data/cluster.json', { port: 7120, machine });
 * @throws BAD_OPTION, also if the file is unreadable or malformed; BAD_CERTIFICATE, PORT_IN_USE, ADDRESS_UNAVAILABLE,
 * NOT_BUILT; STATE_MACHINE_FAILED if the module cannot be loaded.
 */
export async function startWorker(clusterFile: string, options: StartWorkerOptions): Promise<WorkerNode> {
  return await (await import('./start-worker.ts')).startWorker(clusterFile, options);
}

/**
 * Tells what it would do to take a typed state machine back to `version`: the leader has the old code replay the later calls on a
 * copy. It changes nothing. If the cluster has gone back to that version already, it tells what that has done.
 * @example const { groups } = await planRollback(1, { workers: ['127.0.0.1:7120'] });
 * @throws CHANGE_REFUSED if that state is not kept, or the old code cannot take it; CODE_MISSING, SNAPSHOT_REFUSED, NO_LEADER,
 * UNREACHABLE, FORBIDDEN, BAD_OPTION, BAD_CERTIFICATE.
 */
export async function planRollback(version: number, options: RollbackOptions): Promise<RollbackReport> {
  return await (await import('./roll-back.ts')).planRollback(version, options);
}

/**
 * Carries out a plan, with the losses that it shows, and resolves with what was done. Calls that have come since may add to its
 * groups. After an error with the outcome `unknown`, call it again: it goes back only once.
 * @example
 *   const where = { workers: ['127.0.0.1:7120'] };
 *   await rollBack(await planRollback(1, where), where);
 * @throws CHANGE_REFUSED if there would be a kind of loss that the plan lacks; and what `planRollback` throws.
 */
export async function rollBack(plan: RollbackReport, options: RollbackOptions): Promise<RollbackReport> {
  return await (await import('./roll-back.ts')).rollBack(plan, options);
}

/**
 * Yields each command that took effect, once and in order, also one that an operator had skipped. It reads from the
 * scribes, and from the cluster's archive what they have dropped, so it costs the workers nothing.
 * To go on later, remember the last index and ask from the next one.
 * @example
 *   const where = { clusterId: cluster.clusterId, scribes: ['127.0.0.1:7101'] };
 *   for await (const { index, command } of committedCommands({ ...where, from: 100 })) console.log(index, command);
 * @throws RANGE_GONE if commands that are wanted have been dropped, or a restore has lost the entry before `from`; UNREACHABLE,
 * CORRUPT, FORBIDDEN, WRONG_CLUSTER, BAD_OPTION, BAD_CERTIFICATE; and what `onSnapshot` throws.
 */
export async function* committedCommands(options: CommittedOptions): AsyncGenerator<CommittedCommand, void, undefined> {
  yield* (await import('./ops/operator/control/committed-commands.ts')).committedCommands(options);
}
