/** Runs a `scriptorium` command. An error without a code is a bug in scriptorium, so its stack trace is printed. */
import { isScriptoriumError } from '../base/errors.ts';
import { type Command, EXIT, exitCodeOf } from './command.ts';
import { loadCommands } from './commands/index.ts';
import { allowHeapGrowth } from './heap-growth.ts';
import { note, print, printWithoutWaiting } from './output.ts';
import { parseCommandLine } from './program.ts';

/** Once a flag of V8 has changed, Node.js compiles its own modules anew, in each thread. So that waits until they are loaded. */
const STARTING_MILLIS = 2000;

/** Handles write errors on standard output. EPIPE is ignored: `| head -1` causes it. Other errors end the process. */
function watchOutput(): void {
  process.stderr.on('error', () => {});
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code === 'EPIPE') return;
    note(`scriptorium: IO_ERROR: standard output: ${error.message}`);
    process.exit(EXIT.environment);
  });
}

/** Loads no more than is needed to parse `args`. */
async function commandsFor(args: readonly string[], environment: NodeJS.ProcessEnv): Promise<readonly Command[]> {
  const called = await loadCommands(args.find((word) => word !== 'help' && word !== '--') ?? '');
  if (environment.SCRIPTORIUM_CONFIG === undefined && !args.some((word) => word.startsWith('--config'))) return called;
  try {
    parseCommandLine(called, args, environment);
    return called;
  } catch {
    return await loadCommands(); // the settings file may have a table such as [members-add]
  }
}

/** Rejects only if a module cannot be loaded. Other errors are printed, and become the exit code that it returns. */
export async function runCommandLine(args: readonly string[], environment: NodeJS.ProcessEnv): Promise<number> {
  watchOutput();
  setTimeout(allowHeapGrowth, STARTING_MILLIS).unref();
  const commands = await commandsFor(args, environment);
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
