/** Decodes the commands in a typed machine's log, for example to find the moment of a mistake before a restore. */

import { ScriptoriumError } from '../../../base/errors.ts';
import { BYTES, checkArgument } from '../../../base/options.ts';
import { decodeCalls, TYPED_COMMAND } from '../format/calls.ts';
import { decodeValue } from '../values/index.ts';

/** A call of a typed machine's command, as the log stores it. */
export interface LoggedCall {
  /** The name of the command, such as `take`. */
  readonly name: string;
  /** The input as the caller has sent it, before the command's schema has checked it. */
  readonly input: unknown;
}

/**
 * Returns the calls in a command that `committedCommands` has read from a typed machine's log. A client combines
 * concurrent calls in one command. The list is empty for other commands, such as those that fire timers.
 *
 * The log stores calls, and not their results. So the list includes calls that the machine has refused, and retries.
 * @example
 *   const feed = committedCommands({ peers: [node.address] });
 *   for await (const { index, command } of feed) console.log(index, callsIn(command));
 * @throws BAD_OPTION if `command` is not a Uint8Array. BAD_FRAME if its calls are malformed.
 */
export function callsIn(command: Uint8Array): LoggedCall[] {
  checkArgument('command', command, BYTES);
  if (command[0] !== TYPED_COMMAND.calls) return [];
  try {
    return decodeCalls(command).map(({ name, input }) => ({ name, input: decodeValue(input) }));
  } catch (cause) {
    const message = 'the command does not hold calls of a typed machine; check which log you are reading';
    throw new ScriptoriumError('BAD_FRAME', message, { outcome: 'not-executed', cause });
  }
}
