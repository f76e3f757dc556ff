/**
 * A benchmark subject that sends a user's own commands to a cluster, in the way that real clients do. Commands of a
 * typed machine go through `machineClient`, and those of a byte-level state machine through `propose`.
 */
import { isScriptoriumError } from '../../base/errors.ts';
import { isRefusal, machineClient } from '../../machine.ts';
import type { LogService } from '../../node/client/log-service.ts';
import type { MeasuredSystem } from '../load/subject.ts';
import type { UserMachine } from './calls.ts';

type Cluster = MeasuredSystem & { readonly service: LogService; close(): Promise<void> };

/**
 * Returns the benchmark subject. All loads of the benchmark use the same cluster, and each call carries one command. A
 * command that the state machine refuses was still committed and answered, so it counts as acknowledged.
 */
export function machineSubject(machine: UserMachine, system: Cluster, mode: string) {
  const { service } = system;
  const { commands } = machineClient(service);
  const next = machine.mix();
  const counts = { answered: 0, refused: 0 };
  const refused = (error: unknown): void => {
    const code = isScriptoriumError(error) ? error.code : null;
    if (!isRefusal(error) && code !== 'INVALID_INPUT' && code !== 'COMMAND_FAILED') throw error;
    counts.refused += 1;
  };
  const call = (): Promise<unknown> => {
    const { command, input } = next();
    const sent = machine.isTyped ? commands[command.name]!(input as never) : service.propose(command.bytesOf(input));
    return sent.catch(refused);
  };
  const target = { caller: () => call, acknowledged: () => void counts.answered++, counts };
  return { mode, system, target: () => target, readBack: async () => null, close: () => system.close() };
}
