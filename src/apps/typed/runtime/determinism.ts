/**
 * Installs the guards (see guards/scope.ts) that keep a typed state machine deterministic. They hide the host's clock,
 * randomness, time zone and locale from the user's code, and forbid timers, `fetch` and servers.
 *
 * In a thread that runs such a machine, the guards replace global functions once. While no code of the machine is
 * running, the replaced functions behave as usual. In the thread of a test, they are installed for one call at a time.
 */

import Module from 'node:module';
import net from 'node:net';
import timers from 'node:timers';
import { freezeBuiltIns, isChangeOfFrozen } from '../guards/built-ins.ts';
import { guardClock, guardRandomness, resetLoadingEntry } from '../guards/clock.ts';
import { shieldConsole } from '../guards/console.ts';
import { disguiseDrafts } from '../guards/drafts.ts';
import { isCausedByUser, MAX_FRAMES, placeOf } from '../guards/frames.ts';
import { guardLocale } from '../guards/locale.ts';
import { guardOutput } from '../guards/output.ts';
import { temporarily } from '../guards/patches.ts';
import { currentScope, forbid, LOADING, refuse, replace, withinLoading } from '../guards/scope.ts';
import { removePolyfill } from '../guards/temporal.ts';
import { guardTimeZone } from '../guards/time-zone.ts';

export { isChangeOfFrozen } from '../guards/built-ins.ts';
export { hostNanos, withoutClockOrRandomness } from '../guards/clock.ts';
export { placeOf } from '../guards/frames.ts';
export { refusalCount, refusalSince, within } from '../guards/scope.ts';

let isInstalled = false;
let lastBundle: string | null = null;

/**
 * Runs `load`, which evaluates a machine's bundle, under the guards. This freezes the thread's built-in objects
 * permanently, so call it only in a thread that is dedicated to state machines.
 */
export async function whileLoading<Result>(bundle: string, load: () => Promise<Result>): Promise<Result> {
  installDeterminismGuards();
  Error.stackTraceLimit = MAX_FRAMES;
  // A bundle may install a `Temporal` polyfill, which a different bundle must not inherit. Keep the polyfill if the
  // same bundle is loaded again: `checkMachine` runs several instances of one bundle, which must share the polyfill.
  if (bundle !== lastBundle) removePolyfill();
  lastBundle = bundle;
  // Freeze before any module loads, so that code sees the same globals in a fresh worker as after a deploy.
  freezeBuiltIns();
  resetLoadingEntry();
  shieldConsole();
  try {
    return await withinLoading(load);
  } catch (error) {
    if (isChangeOfFrozen(error))
      error.message += ` (${placeOf(error)}); built-in objects are frozen in a state machine, so a polyfill cannot install itself; import its exports instead`;
    throw error;
  } finally {
    shieldConsole();
  }
}

/**
 * Installs the guards, runs `work`, and removes the guards again. It freezes nothing, because freezing cannot be
 * undone. Afterwards the caller must call `syncBuiltinESMExports`, or named imports keep the replaced functions.
 */
export function withTemporaryGuards<Result>(work: () => Result): Result {
  const wasInstalled = isInstalled;
  try {
    return temporarily(() => {
      installDeterminismGuards();
      shieldConsole();
      return work();
    });
  } finally {
    isInstalled = wasInstalled;
  }
}

export function installDeterminismGuards(): void {
  if (isInstalled) return;
  isInstalled = true;
  guardClock();
  guardTimeZone();
  guardLocale();
  guardRandomness();
  guardDeferring();
  guardListening();
  guardOutput();
  disguiseDrafts();
  // Make named imports from Node's modules see the replaced functions. The call goes through the default export because
  // Deno 2.8 does not export this function by name, and a named import would keep the client from loading there.
  Module.syncBuiltinESMExports();
}

/**
 * Forbids `fetch` and the functions of `node:timers` inside a machine, except while its module loads. The global timer
 * functions and `queueMicrotask` are forbidden by `forbidLateWork` in src/node/machine.
 */
function guardDeferring(): void {
  const remedy = 'use context.after in a command, or emit an event and do the work outside';
  const guard = (owner: object, name: string): void =>
    replace(owner, name, (self, given, original) =>
      currentScope() === LOADING ? original.apply(self, given) : refuse(`${name}()`, remedy),
    );
  guard(globalThis, 'fetch');
  for (const owner of [timers, timers.promises])
    for (const name of ['setTimeout', 'setInterval', 'setImmediate']) guard(owner, name);
}

/** Forbids starting a server. Checking the module's imports is not enough: a library like Express may start one. */
function guardListening(): void {
  const remedy = 'start the server in the application, and keep the state machine in a module of its own';
  forbid(net.Server.prototype, 'server', ['listen'], remedy, isCausedByUser);
}
