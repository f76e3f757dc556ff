/**
 * Makes `console.log` in a command print once. A command runs on every worker, and again in replays and in the copies
 * that test new code, some of which give it a state that no client has seen. Only the output of the reported run
 * (../telemetry/recorder.ts) is kept.
 *
 * The guard replaces the last step, the write to the stream, and not the methods of `console`. Formatting may run the
 * user's code, such as a `toString`, so all workers must format alike.
 */
import type { BuiltInEntryContext } from '../../../node/machine/built-in-contract.ts';
import { currentScope, replace } from './scope.ts';

export function guardOutput(): void {
  for (const stream of [process.stdout, process.stderr])
    replace(stream, 'write', (self, given, original) => {
      const scope: BuiltInEntryContext | string | null = currentScope();
      return typeof scope === 'object' && scope?.isReported !== true ? true : original.apply(self, given);
    });
}
