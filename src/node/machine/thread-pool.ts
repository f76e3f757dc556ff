/**
 * Starts the thread of a state machine, as a pool (piscina) of size one.
 *
 * A new thread needs more than a tenth of a second to load its modules, and a worker would wait for that. So a program
 * that knows that it will start a worker can start the thread early, while the program still loads or opens its disk.
 * The next `MachineThread` with the same options then takes that thread. The early thread has run no code of a user.
 */
import { isDeepStrictEqual } from 'node:util';
import type { ResourceLimits } from 'node:worker_threads';
import { Piscina } from 'piscina';
import { threadOptions } from '../../base/thread-options.ts';

/**
 * The size of V8's young generation. Node's default of 48 MiB is too large: if the state's values have a few KiB each,
 * one garbage collection then takes up to 40 ms.
 */
const YOUNG_GENERATION_MEBIBYTES = 12;

export interface PoolOptions {
  readonly resourceLimits?: ResourceLimits | undefined;
  /** For tests: flags of Node.js for the thread, in addition to those of `threadOptions`. */
  readonly execArgv?: readonly string[] | undefined;
}

interface EarlyThread {
  readonly pool: Piscina;
  readonly options: PoolOptions;
  /** Resolves when the thread has loaded its modules, or has failed to. */
  readonly loaded: Promise<unknown>;
}

let early: EarlyThread | null = null;

function createPool({ resourceLimits, execArgv }: PoolOptions): Piscina {
  const inherited = threadOptions();
  const pool = new Piscina({
    filename: new URL('./thread.js', import.meta.url).href,
    minThreads: 1,
    maxThreads: 1,
    atomics: 'disabled', // the thread does its own `Atomics.wait` (mailbox.ts)
    recordTiming: false,
    env: inherited.env,
    execArgv: [...inherited.execArgv, ...(execArgv ?? [])],
    resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MEBIBYTES, ...resourceLimits },
  });
  // Keep the pool from replacing a dead thread. If that start failed, the pool would throw an uncaught exception.
  pool.on('workerDestroy', () => {
    pool.options.minThreads = 0;
  });
  pool.on('error', () => {}); // ignored: the owner of the pool learns from 'workerDestroy' that the thread has died
  return pool;
}

/** Returns a pool with one thread, which is the early thread if that has these options. */
export function openPool({ resourceLimits, execArgv }: PoolOptions): Piscina {
  const options = { resourceLimits, execArgv };
  if (early === null || early.pool.threads.length === 0 || !isDeepStrictEqual(early.options, options))
    return createPool(options);
  const { pool } = early;
  early = null;
  return pool;
}

/**
 * Starts a thread for the next state machine, unless one is waiting already. A failure is not reported here, because
 * the worker then starts a thread of its own, and reports why that fails.
 * @param entryPoint - An entry point whose `MachineRuntime` the state machine will need, such as `scriptorium/machine`.
 */
export function startThreadEarly({ resourceLimits, execArgv }: PoolOptions, entryPoint: string | null): void {
  if (early !== null) return;
  const options = { resourceLimits, execArgv };
  try {
    const pool = createPool(options);
    const loaded = pool.run(entryPoint, { name: 'preload' }).catch(async () => {
      if (early?.pool !== pool) return;
      early = null;
      await pool.destroy();
    });
    early = { pool, options, loaded };
  } catch {
    // See above.
  }
}

/** Ends the early thread if no state machine has taken it. The thread is not interrupted while it loads modules. */
export async function discardEarlyThread(): Promise<void> {
  const discarded = early;
  early = null;
  await discarded?.loaded;
  await discarded?.pool.destroy();
}
