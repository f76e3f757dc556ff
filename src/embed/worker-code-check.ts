/**
 * Gives the worker of `startWorker` the check that an embedded node has (apps/typed/client/code-check.ts). A program that
 * calls its own worker also ships its callers and its state machine in one release.
 */

import { CodeCheck } from '../apps/typed/client/code-check.ts';
import type { WorkerNode } from '../node/worker/node.ts';

/** Sets the field `codeCheck`, which every `machineClient` looks for. Stop the check when the worker has stopped. */
export function addCodeCheck(worker: WorkerNode): CodeCheck {
  const codeCheck = new CodeCheck(worker, {
    hash: worker.status().startedCode,
    revisions: async () => worker.ownRevisions,
  });
  Object.assign(worker, { codeCheck });
  return codeCheck;
}
