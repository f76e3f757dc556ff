/**
 * Lets a starting node wait for its predecessor: the process that still holds the node's port and directory.
 *
 * `pm2 reload` starts the new process first. It stops the old process only when the new one listens, or after a
 * timeout. Two processes can never share a node's port or directory, so the new process has to wait for both.
 *
 * The same errors also come from mistakes, and waiting does not cure those. So the start fails at once if the holder is
 * known to be no predecessor, and otherwise the wait has a limit, and is logged as a warning once it gets long.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { pause, systemClock } from '../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';
import { birthOf, type Holder, holdersOfDirectory, holdersOfPort, orElse } from './holder.ts';

/** The default of `predecessorWaitMillis`. A node that stops may take this long for its calls and its last snapshot. */
const WAIT_MILLIS = 30_000;
/** By default, pm2 has ended the old process 4.6 s after it has started the new one. A longer wait gets a warning. */
const QUIET_MILLIS = 5000;
/** Polling is needed, because Linux has no event for a port that becomes free. */
const POLL_MILLIS = 100;
/** Workers of `node:cluster` that were forked within this time are meant to run side by side. */
const TOGETHER_MILLIS = 250;

const ONE_EACH =
  'processes cannot share a node, so give each instance its own `directory` and `address`, and list all addresses in ' +
  '`peers`; or run one instance (see docs/guides/process-managers.md)';
const STOP_IT = 'stop that process, or give this node its own `directory` and `address`';

interface Options {
  readonly directory: string | undefined;
  readonly predecessorWaitMillis: number | undefined;
  /** Whether this process is a worker of `node:cluster`, as it is in pm2's cluster mode. */
  readonly isClusterWorker: boolean;
  readonly log: Logger;
}

const isTaken = (error: unknown): error is ScriptoriumError =>
  isScriptoriumError(error) && (error.code === 'PORT_IN_USE' || error.code === 'LOCKED');

/**
 * Whether pm2 runs the process `pid` as another instance or application. pm2 keeps a pid file for each of those. The
 * pid of our predecessor is in no file, because our own pid has replaced it.
 */
function isOtherInstanceOfPm2(pid: number): boolean {
  const own = process.env.pm_pid_path;
  if (own === undefined) return false;
  const others = orElse([], () => readdirSync(dirname(own))).filter((name) => name !== basename(own));
  const pidIn = (name: string): number => Number(orElse('', () => readFileSync(join(dirname(own), name), 'latin1')));
  return others.some((name) => name.endsWith('.pid') && pidIn(name) === pid);
}

function isForkedWithUs(pid: number): boolean {
  const own = birthOf(process.pid);
  const other = birthOf(pid);
  if (own === null || other === null) return false;
  return own.parent === other.parent && Math.abs(own.startMillis - other.startMillis) <= TOGETHER_MILLIS;
}

/** Returns who the holder is and the remedy, if the holder cannot be a predecessor. Otherwise returns null. */
function whyNoPredecessor({ pid, program }: Holder, { isClusterWorker }: Options): string | null {
  if (pid === process.pid)
    return 'the holder is this very process; await `stop()` of its earlier node, or close its server';
  if (isOtherInstanceOfPm2(pid)) return `process ${pid} is another instance under pm2; ${ONE_EACH}`;
  if (isClusterWorker && isForkedWithUs(pid)) return `process ${pid} is another worker of node:cluster; ${ONE_EACH}`;
  const isNode = program.includes('node') || program === basename(process.execPath);
  return isNode ? null : `process ${pid} runs ${program}; ${STOP_IT}`;
}

const explained = (error: ScriptoriumError, why: string): ScriptoriumError =>
  new ScriptoriumError(error.code, `${error.message}; ${why}`, { cause: error });

/** Returns the processes that may have caused `error`. Throws if it is certain that none of them is a predecessor. */
function checkHolders(error: ScriptoriumError, options: Options): number[] {
  const { port } = (error.cause ?? {}) as { port?: number };
  const holders = error.code === 'LOCKED' ? holdersOfDirectory(options.directory ?? '') : holdersOfPort(port ?? 0);
  const reasons = holders.map((holder) => whyNoPredecessor(holder, options));
  if (reasons.length > 0 && !reasons.includes(null)) throw explained(error, reasons[0]!);
  return holders.map(({ pid }) => pid);
}

/**
 * Runs a step of a node's start, and repeats it while another process holds the port or the directory.
 * @throws The step's error. PORT_IN_USE and LOCKED come with a remedy. The reason of `signal` if it is aborted.
 */
export async function afterPredecessor(
  step: () => Promise<void>,
  signal: AbortSignal,
  options: Options,
): Promise<void> {
  const { predecessorWaitMillis: waitMillis = WAIT_MILLIS, log } = options;
  const remedy = options.isClusterWorker ? `if that is another instance: ${ONE_EACH}` : STOP_IT;
  const began = systemClock.now();
  let logged: 'info' | 'warn' | null = null;
  for (;;) {
    try {
      return await step();
    } catch (error) {
      if (!isTaken(error)) throw error;
      const waited = systemClock.now() - began;
      if (waited >= waitMillis) {
        const pids = checkHolders(error, options);
        const holder = pids.length === 1 ? `process ${pids[0]}` : 'that process';
        throw explained(error, `${holder} has not let go within ${waitMillis} ms (predecessorWaitMillis); ${remedy}`);
      }
      const level = waited < QUIET_MILLIS ? 'info' : 'warn';
      if (level !== logged) {
        const fields = { why: error.message, pids: checkHolders(error, options), waitMillis };
        if (level === 'info') log.info(fields, 'waiting for the previous process to free the port and the directory');
        else log.warn({ ...fields, remedy }, 'still waiting for another process to free the port and the directory');
      }
      logged = level;
    }
    await pause(POLL_MILLIS);
    signal.throwIfAborted();
  }
}
