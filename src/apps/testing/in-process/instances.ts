/**
 * Creates the `TypedMachine` of a test, and replaces it as a restart or a deploy does. The functions of this file run
 * the user's code, so they must be called within `guarded`, except for `tryDeploy`, which does that itself.
 */

import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { factoryArgumentOf } from '../../../base/machine-settings.ts';
import { hashOfVersion, type RecentCalls } from '../../../node/machine/code.ts';
import type { CodeChange } from '../../../node/machine/contract.ts';
import { textOf } from '../../../node/machine/result-writer.ts';
import type { CheckedDefinition, Handlers } from '../../typed/format/definition.ts';
import { outcomesOf, probesFor } from '../../typed/format/probes.ts';
import { MACHINE_RUNTIME } from '../../typed/runtime/bundle.ts';
import { TypedMachine } from '../../typed/runtime/machine.ts';
import { checkingBuiltIns } from './built-in-watch.ts';
import { guarded } from './guarded.ts';

/** What a worker would load: a definition, and its settings as the log records them. */
export interface Code {
  readonly definition: CheckedDefinition;
  readonly settings: string | undefined;
}

function mapValues<Value, Mapped>(record: Readonly<Record<string, Value>>, map: (value: Value) => Mapped) {
  const mapped: Record<string, Mapped> = Object.create(null);
  for (const [name, value] of Object.entries(record)) mapped[name] = map(value);
  return mapped;
}

const checkingHandlers = (handlers: Handlers): Handlers =>
  mapValues(handlers, (handler) => ({ ...handler, run: checkingBuiltIns(handler.run) }));

/** Creates a machine in its initial state. Throws BAD_OPTION for wrong settings, and otherwise STATE_MACHINE_FAILED. */
export function create({ definition, settings }: Code): TypedMachine {
  const checking = {
    ...definition,
    state: checkingBuiltIns(definition.state),
    migrations: mapValues(definition.migrations, checkingBuiltIns),
    timers: checkingHandlers(definition.timers),
    commands: checkingHandlers(definition.commands),
    queries: checkingHandlers(definition.queries),
  };
  try {
    return new TypedMachine(checking, factoryArgumentOf(settings));
  } catch (cause) {
    if (isScriptoriumError(cause) && cause.code === 'BAD_OPTION') throw cause;
    const message = `the state machine ${definition.name} cannot be loaded: ${textOf(cause)}`;
    throw new ScriptoriumError('STATE_MACHINE_FAILED', message, { outcome: 'not-executed', cause });
  }
}

function restore(next: TypedMachine, from: TypedMachine, change?: CodeChange): void {
  // Copy each piece, because a snapshot may reuse its memory for the next piece.
  next.restore(
    Array.from(from.snapshot(), (piece) => Buffer.from(piece)),
    change,
  );
}

/** Returns a new machine that has restored a snapshot of `machine`. Throws SNAPSHOT_REFUSED if its state differs. */
export function restarted(machine: TypedMachine, code: Code): TypedMachine {
  const next = create(code);
  restore(next, machine);
  if (next.digest() === machine.digest()) return next;
  const message = 'restoring the snapshot does not reproduce the state';
  throw new ScriptoriumError('SNAPSHOT_REFUSED', message, { outcome: 'not-executed' });
}

/**
 * Returns a machine with the code `to` that has taken over the state of `machine`, which stays as it is. The new code
 * gets the probes of a worker's dry run (node/worker/code/dry-run.ts). Rejects with CHANGE_REFUSED if it fails them.
 */
export async function tryDeploy(machine: TypedMachine, from: Code, to: Code, recent: RecentCalls) {
  const next = guarded(() => create(to));
  const probes = await probesFor(recent, async (query) => guarded(() => machine.read(query)));
  const { name, version } = from.definition;
  return guarded(() => {
    try {
      restore(next, machine, { from: { file: name, hash: hashOfVersion(version) }, progressed() {} });
      next.read(MACHINE_RUNTIME.dryRunQuery);
      for (const probe of probes) {
        const failure = outcomesOf(probe, next.read(probe))[0]?.failure;
        if (failure != null)
          throw new Error(`a call that works with the running code fails with the new code: ${failure}`);
      }
      return restarted(next, to);
    } catch (cause) {
      const message = `the new code has failed on a copy of the state: ${textOf(cause)}; nothing has changed`;
      throw new ScriptoriumError('CHANGE_REFUSED', message, { outcome: 'not-executed', cause });
    }
  });
}
