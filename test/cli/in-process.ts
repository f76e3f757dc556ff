/**
 * Runs a `scriptorium` command in the test's process. A new process spends most of its time on loading modules, so this
 * is far cheaper for a command that a test polls or repeats. Use program.ts to test servers, signals, pipes, the line
 * that reports an error, and that a command's process ends.
 */
import assert from 'node:assert/strict';
import { AsyncLocalStorage } from 'node:async_hooks';
import { loadCommands } from '../../src/cli/commands/index.ts';
import { parseCommandLine } from '../../src/cli/program.ts';

// The test runner reports on standard output too, so only the writes that descend from a command are captured.
const captured = new AsyncLocalStorage<unknown[]>();
process.stdout.write = new Proxy(process.stdout.write, {
  apply(write, stream, args) {
    const pieces = captured.getStore();
    if (pieces === undefined) return Reflect.apply(write, stream, args);
    pieces.push(args[0]);
    return true;
  },
});

/** Returns the exit code and the standard output of the command. Rejects with the error that the command throws. */
export async function runHere(...args: readonly string[]): Promise<{ code: number; stdout: string }> {
  const parsed = parseCommandLine(await loadCommands(args[0]), args, {});
  if ('text' in parsed) return { code: parsed.exitCode, stdout: `${parsed.text}\n` };
  const pieces: unknown[] = [];
  const code = await captured.run(pieces, () => parsed.command.run(parsed.settings));
  return { code, stdout: pieces.join('') };
}

/** Runs the command, which must succeed. Returns its standard output. */
export async function succeedHere(...args: readonly string[]): Promise<string> {
  const { code, stdout } = await runHere(...args);
  assert.equal(code, 0, `${args.join(' ')}: ${stdout}`);
  return stdout;
}
