/**
 * Simulates a built-in state machine on a faulty host. A Node.js flag of the thread selects the machine, and says
 * whether it applies every command that contains the word "twice" a second time. The command's result hides the fault.
 */
import createKeyValueStore from '../../../../src/apps/kv/machine.ts';
import createNamedLogs from '../../../../src/apps/logs/state/machine.ts';
import type { StateMachine } from '../../../../src/node/machine/contract.ts';

interface StuttererOptions {
  readonly name: 'key-value store' | 'named logs';
  readonly stutters: boolean;
}

/** No package has such a condition, so the flag has no other effect. */
const FLAG = '--conditions=stutterer:';
export const stuttererFlags = (options: StuttererOptions): string[] => [FLAG + JSON.stringify(options)];

export default function createStutterer(): StateMachine {
  const flag = process.execArgv.find((one) => one.startsWith(FLAG))!;
  const { name, stutters }: StuttererOptions = JSON.parse(flag.slice(FLAG.length));
  const machine = name === 'named logs' ? createNamedLogs() : createKeyValueStore();
  return {
    ...machine,
    apply(command, context) {
      const result = machine.apply(command, context);
      if (stutters && Buffer.from(command).includes('twice')) machine.apply(command, context);
      return result;
    },
  };
}
