#!/usr/bin/env node
/**
 * `scriptorium-redis import | export`: moves data into a cluster that runs the Redis engine, or from its backup into an RDB
 * file.
 *
 * An import from a running Redis server copies all keys, and then follows the changes. It ends with a cut-over: the
 * source stops accepting writes, the last changes are copied, and the clients can move to the cluster.
 */
import { createRequire } from 'node:module';
import { createInterface } from 'node:readline';
import { Command, CommanderError } from 'commander';
import { type ErrorCode, isScriptoriumError, ScriptoriumError, systemClock } from 'scriptorium/service';
import { endpointOf } from './migration/endpoint.ts';
import { exportFile } from './migration/export-file.ts';
import { importFile } from './migration/import-file.ts';
import { importServer } from './migration/import-server.ts';
import { badOption, DEFAULT_SERVER, isWholeNumber } from './options.ts';

/** The exit codes mean the same as those of `scriptorium`: 2 for wrong usage, 3 for refused data, 4 for the environment. */
const EXIT_CODES: Partial<Record<ErrorCode, number>> = {
  BAD_OPTION: 2,
  CORRUPT: 3,
  NOT_EMPTY: 3,
  UNSUPPORTED_FORMAT: 3,
  WRONG_CLUSTER: 3,
  IO_ERROR: 4,
  MEMORY_FULL: 4,
  NO_SPACE: 4,
  RESOURCE_EXHAUSTED: 4,
  STORE_FAILED: 4,
  UNREACHABLE: 4,
};
/** A file or a pipe gets a line of progress at most this often. */
const PROGRESS_MILLIS = 30_000;

/** Replaces control characters, so that text from a server cannot send escape sequences to the user's terminal. */
const printable = (text: string): string => text.replace(/\p{Cc}/gu, '\ufffd');
const note = (text: string): void => console.error(printable(text));

/** Shows progress on standard error. A terminal gets one line, which `update` overwrites and `end` erases. */
function progressLine() {
  const { stderr } = process;
  let dueMillis = 0;
  const overwrite = (text: string): void =>
    void (stderr.isTTY && stderr.write(`\r\u001b[2K${text.slice(0, (stderr.columns || 80) - 1)}`));
  const update = (text: string): void => {
    overwrite(text);
    if (stderr.isTTY || systemClock.now() < dueMillis) return;
    note(text);
    dueMillis = systemClock.now() + PROGRESS_MILLIS;
  };
  return { update, end: () => overwrite('') };
}

/** The first SIGINT or SIGTERM lets the import clean up. A second one ends the process at once. */
function abortOnStopSignal(): AbortSignal {
  const controller = new AbortController();
  const stop = (): void => {
    if (controller.signal.aborted) process.exit(1);
    controller.abort(new ScriptoriumError('ABORTED', 'the import was stopped'));
  };
  process.on('SIGINT', stop).on('SIGTERM', stop);
  return controller.signal;
}

/** Waits until the user types `yes`. A whole word is required, so that a stray key press cannot start the cut-over. */
async function confirmed(): Promise<void> {
  note('All keys are copied, and new changes are still being copied. To cut over, answer yes.');
  for await (const answer of createInterface({ input: process.stdin })) if (answer.trim() === 'yes') return;
  throw badOption('the input has ended without a yes; use --cut-over to cut over without being asked');
}

interface ImportFlags {
  readonly destination: string;
  readonly cutOver?: true;
  readonly maxPauseMillis: string;
  readonly server: string;
  readonly config?: string;
  readonly json?: true;
}

async function runImport(source: string, flags: ImportFlags): Promise<void> {
  const { cutOver, server, config, json } = flags;
  if (!isWholeNumber(flags.maxPauseMillis, 10, 600_000))
    throw badOption('--max-pause-millis must be a whole number from 10 to 600000');
  const cluster = endpointOf('the cluster', flags.destination, process.env.REDIS_DESTINATION_PASSWORD);
  const line = progressLine();
  const common = { cluster, progress: line.update, signal: abortOnStopSignal() };
  if (!source.includes('://')) {
    const done = await importFile({ ...common, path: source, server, config }).finally(line.end);
    return console.log(json ? JSON.stringify(done) : `imported ${done.keys} keys from ${source}`);
  }
  const from = endpointOf('the source', source, process.env.REDIS_SOURCE_PASSWORD);
  const cutOverWanted = async (): Promise<void> => {
    line.end();
    if (!cutOver) await confirmed();
  };
  const maxPauseMillis = Number(flags.maxPauseMillis);
  const done = await importServer({ ...common, source: from, maxPauseMillis, cutOverWanted }).finally(() => {
    line.end();
    if (!cutOver) process.stdin.destroy();
  });
  if (json) return console.log(JSON.stringify(done));
  console.log(`moved ${done.keys} keys, with a pause of ${done.pauseMillis} ms; point the clients at the cluster now`);
  console.log(`${from.name} refuses writes until it restarts; to undo that, run on it: ${printable(done.undo)}`);
}

async function runExport(
  backup: string,
  { out, archiveKey, json }: { out: string; archiveKey?: string; json?: true },
): Promise<void> {
  const capabilities = await exportFile({ backup, keyFile: archiveKey, out, note });
  console.log(
    json
      ? JSON.stringify({ out, capabilities })
      : `wrote ${out}, for a server with ${printable(capabilities)} or a newer one`,
  );
}

const program = new Command('scriptorium-redis')
  .description('Moves data into a Scriptorium cluster with the Redis engine, or out of it.')
  .version(createRequire(import.meta.url)('../package.json').version)
  .exitOverride();
program
  .command('import')
  .description('fill an empty cluster from an RDB file, or from a running Redis server')
  .argument('<source>', 'An RDB file, or the URL of a running Redis; its password may be in REDIS_SOURCE_PASSWORD.')
  .requiredOption(
    '--destination <url>',
    "URL of any worker's Redis port; its password may be in REDIS_DESTINATION_PASSWORD.",
  )
  .option('--cut-over', 'Cut over as soon as the cluster has caught up, without asking.')
  .option('--max-pause-millis <ms>', 'Maximum time for which a cut-over may pause writes on the source.', '1000')
  .option(
    '--server <file>',
    'Redis server program that reads the RDB file here; use the same one as the workers.',
    DEFAULT_SERVER,
  )
  .option('--config <file>', 'File with settings for that program, like redis.conf.')
  .option('--json', 'Print the result as JSON.')
  .action(runImport);
program
  .command('export')
  .description('write the newest snapshot in a backup as an RDB file')
  .argument('<backup>', 'The output of `scriptorium snapshot export`, or another archive.')
  .requiredOption('--out <file>', 'File to write; it must not exist.')
  .option('--archive-key <file>', 'The key of an encrypted backup.')
  .option('--json', 'Print the result as JSON.')
  .action(runExport);

try {
  await program.parseAsync();
} catch (error) {
  // The library has printed its message or the help text already.
  if (error instanceof CommanderError) process.exitCode = error.exitCode === 0 ? 0 : 2;
  else if (isScriptoriumError(error)) {
    note(`scriptorium-redis: ${error.code}: ${error.message}`);
    process.exitCode = EXIT_CODES[error.code] ?? 1;
  } else throw error;
}
