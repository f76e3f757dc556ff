/**
 * What a client does with the annotations of a call (format/calls.ts) while the cluster runs version 4 of the typed
 * runtime. That version rejects an annotated call as malformed. A cluster runs it during a rolling upgrade of this
 * package, until the machine is deployed again.
 *
 * A call has the same effect without `trace` and `code`, so the client leaves them out. Without `scope`,
 * an idempotency key would promise less than the caller has asked for, so such a call is not executed.
 */

import { ScriptoriumError } from '../../../base/errors.ts';
import type { Call, MachineDescription } from '../format/calls.ts';

/** Returns the version of the typed runtime. Version 4 does not name itself. */
export const runtimeOf = ({ runtime = 4 }: MachineDescription): number => runtime;

export const needsAnnotations = ({ annotations }: Call): boolean => annotations?.scope !== undefined;

export const withoutAnnotations = <Of extends Call>(call: Of): Of =>
  call.annotations === undefined ? call : { ...call, annotations: undefined };

export const runtimeTooOld = ({ name }: Call): ScriptoriumError =>
  new ScriptoriumError(
    'CODE_DIFFERS',
    `${name} was not executed, because its idempotency key has a scope, and the running state machine was deployed by an earlier release of scriptorium, which has no scopes; retry when every worker is upgraded and the machine is deployed again`,
  );
