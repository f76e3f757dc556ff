/**
 * Exports of `scriptorium` whose code is loaded at their first call, since most programs never make one. Types and docstrings
 * are those of the originals.
 */
import type * as Scribe from './node/scribe/node.ts';
import type * as Committed from './ops/operator/control/committed-commands.ts';
import type * as Rollback from './roll-back.ts';
import type * as Worker from './start-worker.ts';

/** A scribe in this process: it keeps a copy of the log, and votes. */
export interface ScribeNode extends Scribe.ScribeNode {}

/** Starts a scribe in this process. */
export const ScribeNode: Pick<typeof Scribe.ScribeNode, 'start'> = {
  start: async (options) => (await import('./node/scribe/node.ts')).ScribeNode.start(options),
};

/** A worker in this process: it runs the state machine, and may lead. If it does not, it forwards proposals to the leader. */
export interface WorkerNode extends Worker.WorkerNode {}

/** Starts a worker in this process. */
export const WorkerNode: Pick<typeof Worker.WorkerNode, 'start'> = {
  start: async (options, overrides) => (await import('./start-worker.ts')).WorkerNode.start(options, overrides),
};

export const startWorker: typeof Worker.startWorker = async (...args) =>
  (await import('./start-worker.ts')).startWorker(...args);

export const planRollback: typeof Rollback.planRollback = async (...args) =>
  (await import('./roll-back.ts')).planRollback(...args);

export const rollBack: typeof Rollback.rollBack = async (...args) => (await import('./roll-back.ts')).rollBack(...args);

export const committedCommands: typeof Committed.committedCommands = async function* (options) {
  yield* (await import('./ops/operator/control/committed-commands.ts')).committedCommands(options);
};
