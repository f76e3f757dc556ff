/** Helpers that the build scripts share, to run commands and to report their progress and failures. */
import { spawn, spawnSync } from 'node:child_process';
import { basename, dirname } from 'node:path';
import { fileURLToPath } from 'node:url';

export const ROOT = dirname(dirname(fileURLToPath(import.meta.url)));

const PROGRESS_MILLIS = 5000;

const PROGRAM = basename(process.argv[1] ?? 'setup', '.mjs');

export const say = (text) => process.stderr.write(`${PROGRAM}: ${text}\n`);

/** An error that is shown to the user as one sentence, without a stack trace. */
export class StepError extends Error {}

/** Runs the main function of a script. If it fails with a StepError, prints the error and exits with 1. */
export async function runScript(main) {
  try {
    await main();
  } catch (error) {
    if (!(error instanceof StepError)) throw error;
    say(error.message);
    process.exitCode = 1;
  }
}

/** Runs a command and waits for its end. Prints the command's output only if the command fails. */
export function run(what, command, args) {
  const result = spawnSync(command, args, { cwd: ROOT, encoding: 'utf8', maxBuffer: 64 * 1024 * 1024 });
  if (result.error !== undefined) throw new StepError(`${what}: cannot run ${command}: ${result.error.message}`);
  if (result.status === 0) return;
  process.stderr.write(`${result.stdout}${result.stderr}\n`);
  throw new StepError(`${what} failed: ${command} ${args.join(' ')} ended with ${result.status ?? result.signal}`);
}

/**
 * Runs a slow command. Prints a message at the start, progress every few seconds, and the total time at the end.
 * `progress` receives the command's output so far, and returns the text that precedes the time in a progress message.
 */
export async function runLong(what, command, args, progress = () => '') {
  say(what);
  const begun = performance.now();
  const seconds = () => `${Math.round((performance.now() - begun) / 1000)} s`;
  const child = spawn(command, args, { cwd: ROOT, stdio: ['ignore', 'pipe', 'pipe'] });
  let printed = '';
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text) => {
      printed += text;
    });
  const ticker = setInterval(() => say(`${what}: ${progress(printed)}${seconds()}`), PROGRESS_MILLIS);
  const result = await new Promise((resolve) => {
    child.once('error', (error) => resolve(error.message));
    child.once('close', (code, signal) => resolve(code ?? signal));
  });
  clearInterval(ticker);
  if (result !== 0) {
    process.stderr.write(`${printed}\n`);
    throw new StepError(`${what} failed: ${command} ${args.join(' ')} ended with ${result}`);
  }
  say(`${what}: done in ${seconds()}`);
}

export const canRun = (command, args) => spawnSync(command, args, { stdio: 'ignore' }).status === 0;
