/**
 * Gives the worker of `startWorker` the check that an embedded node has (apps/typed/client/code-check.ts). A program that
 * calls its own worker also ships its callers and its state machine in one release.
 */

import { CodeCheck } from '../apps/typed/client/code-check.ts';
import type { Comparison } from '../apps/typed/format/fingerprints.ts';
import { Calls } from '../node/client/calls.ts';
import type { CallOptions } from '../node/client/log-service.ts';
import type { WorkerNode } from '../node/worker/node.ts';
import { compareCode } from './compare-code.ts';

/** Sets the field `codeCheck`, which every `machineClient` looks for. Stop the check when the worker has stopped. */
export function addCodeCheck(worker: WorkerNode): CodeCheck {
  const waits = new Calls();
  // The comparison may take seconds, and each caller must still get an answer by its own deadline.
  const compareWith = (id: string, options: CallOptions) =>
    waits.start<Comparison | null>(options, (wait) => {
      compareCode(worker, id).then(
        (comparison) => wait.resolve(comparison),
        (error: unknown) => wait.reject(error),
      );
    });
  const codeCheck = new CodeCheck(worker, { hash: worker.status().startedCode, compareWith });
  Object.assign(worker, { codeCheck });
  return codeCheck;
}
