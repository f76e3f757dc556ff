/** Runs a `scriptorium` command. An error without a code is a bug in scriptorium, so its stack trace is printed. */
import { isScriptoriumError } from '../base/errors.ts';
import { EXIT, exitCodeOf } from './command.ts';
import { loadCommands } from './commands/index.ts';
import { allowHeapGrowth } from './heap-growth.ts';
import { note, print, printWithoutWaiting } from './output.ts';
import { parseCommandLine } from './program.ts';

/** Handles write errors on standard output. EPIPE is ignored: `| head -1` causes it. Other errors end the process. */
function watchOutput(): void {
  process.stderr.on('error', () => {});
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code === 'EPIPE') return;
    note(`scriptorium: IO_ERROR: standard output: ${error.message}`);
    process.exit(EXIT.environment);
  });
}

/** Rejects only if a module cannot be loaded. Other errors are printed, and become the exit code that it returns. */
export async function runCommandLine(args: readonly string[], environment: NodeJS.ProcessEnv): Promise<number> {
  watchOutput();
  allowHeapGrowth();
  // The tables of a settings file are checked against the names of all commands.
  const hasFile = environment.SCRIPTORIUM_CONFIG !== undefined || args.some((word) => word.startsWith('--config'));
  const commands = await loadCommands(hasFile ? undefined : args[0]);
  try {
    const parsed = parseCommandLine(commands, args, environment);
    if ('text' in parsed) {
      print(parsed.text);
      return parsed.exitCode;
    }
    if (parsed.command.isServer === true) printWithoutWaiting();
    return await parsed.command.run(parsed.settings);
  } catch (error) {
    if (isScriptoriumError(error)) {
      note(`scriptorium: ${error.code}: ${error.message}`);
      return exitCodeOf(error.code);
    }
    note(`scriptorium: bug: ${error instanceof Error ? error.stack : error}`);
    return EXIT.failed;
  }
}
