/** Runs a `scriptorium` command. An error without a code is a bug in scriptorium, so its stack trace is printed. */
import { VERSION } from '../base/version.ts';
import { isScriptoriumError } from '../errors.ts';
import type { Command } from './command.ts';
import { COMMANDS } from './commands/index.ts';
import { EXIT, exitCodeOf } from './exit-codes.ts';
import { allowHeapGrowth } from './heap-growth.ts';
import { note } from './output.ts';
import { runProgram } from './program.ts';

/** Handles write errors on standard output. EPIPE is ignored: `| head -1` causes it. Other errors end the process. */
function watchOutput(): void {
  process.stderr.on('error', () => {});
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code === 'EPIPE') return;
    note(`scriptorium: IO_ERROR: standard output: ${error.message}`);
    process.exit(EXIT.environment);
  });
}

/** Loads only the command that is named, if that is enough. */
async function commandsFor(
  [name = '', ...rest]: readonly string[],
  environment: NodeJS.ProcessEnv,
): Promise<readonly Command[]> {
  // Settings from outside the command line are checked against the options of all commands.
  const isPlain = !rest.some((word) => word.startsWith('--config')) && !Object.keys(environment).some(isSetting);
  const load = isPlain ? COMMANDS.get(name) : undefined;
  return load === undefined ? (await Promise.all([...COMMANDS.values()].map((each) => each()))).flat() : await load();
}

const isSetting = (variable: string): boolean => variable.startsWith('SCRIPTORIUM_');

/** Rejects only if a module cannot be loaded. Other errors are printed, and become the exit code that it returns. */
export async function runCommandLine(args: readonly string[], environment: NodeJS.ProcessEnv): Promise<number> {
  watchOutput();
  allowHeapGrowth();
  const commands = await commandsFor(args, environment);
  try {
    return await runProgram(commands, VERSION, args, environment);
  } catch (error) {
    if (isScriptoriumError(error)) {
      note(`scriptorium: ${error.code}: ${error.message}`);
      return exitCodeOf(error.code);
    }
    note(`scriptorium: bug: ${error instanceof Error ? error.stack : error}`);
    return EXIT.failed;
  }
}
