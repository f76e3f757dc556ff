/**
 * A benchmark subject that sends a user's own commands to a cluster, in the way that real clients do. Commands of a
 * typed machine go through `machineClient`, and those of a byte-level state machine through `propose`.
 */
import { readFailedPage } from '../../apps/typed/client/failed-timers.ts';
import { FIRE_TIMERS, FIRED } from '../../apps/typed/timers/format.ts';
import { isScriptoriumError } from '../../base/errors.ts';
import { isRefusal, machineClient } from '../../machine.ts';
import type { LogService } from '../../node/client/log-service.ts';
import type { MeasuredSystem } from '../load/subject.ts';
import type { UserMachine } from './calls.ts';
import { countTimers, isBug, type MachineErrors, type TimerFailures } from './errors.ts';

type Cluster = MeasuredSystem & { readonly service: LogService; close(): Promise<void> };

/**
 * Returns the benchmark subject. All loads of the benchmark use the same cluster, and each call carries one command. A
 * command that is refused or throws was still committed and answered, so it counts towards the rate. A command that
 * throws is also counted in `errors`, and the first such error is passed to `note`.
 */
export function machineSubject(machine: UserMachine, system: Cluster, mode: string, note: (text: string) => void) {
  const { service } = system;
  const { commands } = machineClient(service);
  const next = machine.mix();
  const counts = { answered: 0, refused: 0 };
  const errors: MachineErrors = { commands: 0, timers: 0, example: '' };
  const rejected = (name: string, error: unknown): void => {
    const code = isScriptoriumError(error) ? error.code : null;
    if (isBug(error)) {
      // The message of a typed machine already begins with the command's name.
      errors.example ||= `the command ${machine.isTyped ? '' : `${name}: `}${error.message}`;
      if (errors.commands++ === 0) note(`The state machine threw an error; fix ${errors.example}`);
    } else if (isRefusal(error) || code === 'INVALID_INPUT' || code === 'COMMAND_FAILED') counts.refused += 1;
    else throw error;
  };
  const call = (): Promise<unknown> => {
    const { command, input } = next();
    const sent = machine.isTyped ? commands[command.name]!(input as never) : service.propose(command.bytesOf(input));
    return sent.catch((error) => rejected(command.name, error));
  };
  const target = { caller: () => call, acknowledged: () => void counts.answered++ };
  const refusedShare = (): number => counts.refused / Math.max(1, counts.answered);
  return {
    mode,
    system,
    errors,
    refusedShare,
    target: () => target,
    readBack: async () => null,
    close: () => system.close(),
  };
}

async function timerFailuresOf(service: LogService): Promise<TimerFailures> {
  const { failed } = FIRED.decode((await service.propose(Uint8Array.of(FIRE_TIMERS))).result);
  const { lastFailure } = await readFailedPage(service, Number.MAX_SAFE_INTEGER);
  return { failed, lastFailure };
}

/** Returns a function that runs the due timers of a typed machine, and adds the failures since this call to `errors`. */
export async function watchTimers(service: LogService, errors: MachineErrors): Promise<() => Promise<void>> {
  const before = await timerFailuresOf(service);
  return async () => countTimers(errors, before, await timerFailuresOf(service));
}
