/**
 * Runs a `scriptorium` command: parses the arguments, calls the command, and turns errors into exit codes.
 *
 * A command is a name, a table of options and a `run` function (command.ts). The rest of src/cli is laid out as
 * follows:
 * - main.ts is the executable, and calls `runCommandLine`.
 * - commands/ has the commands, grouped as in `--help`; commands/index.ts lists them and loads them on demand.
 * - services/ has the commands and options of named logs, typed machines, HTTP streams and the archive.
 * - program.ts parses the arguments. options/ declares options, and merges their values from flags, environment
 *   variables and the settings file.
 * - output.ts prints results, and lifetime.ts handles the signals that stop a server.
 *
 * Commands only check options and print results. The work itself is done by src/ops, src/tools and the servers.
 */

import { type ErrorCode, isScriptoriumError, manualEntry } from '../base/errors.ts';
import { type Command, EXIT, exitCodeOf } from './command.ts';
import { loadCommands } from './commands/index.ts';
import { allowHeapGrowth } from './heap-growth.ts';
import { aimNotesAt, note, print, printWithoutWaiting } from './output.ts';
import { parseCommandLine } from './program.ts';

/**
 * Delay before `allowHeapGrowth` changes a V8 flag. After such a change, Node.js cannot use the precompiled code of its
 * built-in modules, so each new thread has to compile them. The delay lets the process start its threads first.
 */
const STARTING_MILLIS = 2000;

const noteError = (code: ErrorCode, message: string): void =>
  note(`scriptorium: ${code}: ${message} (see ${manualEntry('errors', code)})`);

/** Handles write errors on standard output. Ignores EPIPE, which `| head -1` causes, and exits on any other error. */
function watchOutput(): void {
  process.stderr.on('error', () => {});
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code === 'EPIPE') return;
    noteError('IO_ERROR', `standard output: ${error.message}`);
    process.exit(EXIT.environment);
  });
}

/** Loads only the commands that are needed to parse `args`, because loading all commands would slow down the start. */
async function commandsFor(args: readonly string[], environment: NodeJS.ProcessEnv): Promise<readonly Command[]> {
  const called = await loadCommands(args.find((word) => word !== 'help' && word !== '--') ?? '');
  if (environment.SCRIPTORIUM_CONFIG === undefined && !args.some((word) => word.startsWith('--config'))) return called;
  try {
    parseCommandLine(called, args, environment);
    return called;
  } catch {
    // The settings file may have a section for another command, such as [members-add]. The parser rejects the section
    // of a command that is not loaded, so load all commands.
    return await loadCommands();
  }
}

/** Prepares a process whose only work is to run one command. */
export function prepareProcess(): void {
  watchOutput();
  setTimeout(allowHeapGrowth, STARTING_MILLIS).unref();
}

/**
 * Runs the command in `args`, and resolves with the exit code. Errors are printed on standard error. Any error other
 * than a `ScriptoriumError` is a bug, and is printed with its stack. Rejects only if a module cannot be loaded.
 */
export async function runCommandLine(args: readonly string[], environment: NodeJS.ProcessEnv): Promise<number> {
  const commands = await commandsFor(args, environment);
  try {
    const parsed = parseCommandLine(commands, args, environment);
    if ('text' in parsed) {
      print(parsed.text);
      return parsed.exitCode;
    }
    aimNotesAt(typeof parsed.settings.shard === 'string' ? parsed.settings.shard : undefined);
    if (parsed.command.isServer === true) printWithoutWaiting();
    return await parsed.command.run(parsed.settings);
  } catch (error) {
    if (isScriptoriumError(error)) {
      noteError(error.code, error.message);
      return exitCodeOf(error.code);
    }
    note(`scriptorium: bug: ${error instanceof Error ? error.stack : error}`);
    return EXIT.failed;
  }
}
