/**
 * Enforces determinism: stands between a typed state machine and the clock, randomness, time zone and locale of its host. The globals
 * of a thread are replaced once, and only where such a machine runs. Outside of `within` they do what they always did.
 */
import Module from 'node:module';
import net from 'node:net';
import timers from 'node:timers';
import { freezeBuiltIns, isChangeOfFrozen } from '../guards/built-ins.ts';
import { guardClock, guardRandomness, resetLoadingEntry } from '../guards/clock.ts';
import { disguiseDrafts } from '../guards/drafts.ts';
import { isCausedByUser, MAX_FRAMES, placeOf } from '../guards/frames.ts';
import { guardLocale } from '../guards/locale.ts';
import { currentScope, forbid, LOADING, refuse, replace, withinLoading } from '../guards/scope.ts';
import { removePolyfill } from '../guards/temporal.ts';
import { guardTimeZone } from '../guards/time-zone.ts';

export { isChangeOfFrozen } from '../guards/built-ins.ts';
export { withoutClockOrRandomness } from '../guards/clock.ts';
export { placeOf } from '../guards/frames.ts';
export { refusalCount, refusalSince, within } from '../guards/scope.ts';

let isInstalled = false;
let lastBundle: string | null = null;

/** Only for the thread of a state machine, whose built-in objects it freezes for good. */
export async function whileLoading<Result>(bundle: string, load: () => Promise<Result>): Promise<Result> {
  installDeterminismGuards();
  Error.stackTraceLimit = MAX_FRAMES;
  // Instances of one bundle run side by side in `checkMachine`, and must agree on what `Temporal` is.
  if (bundle !== lastBundle) removePolyfill();
  lastBundle = bundle;
  // Before the first module, so that code finds the same thread whether it is started or deployed.
  freezeBuiltIns();
  resetLoadingEntry();
  try {
    return await withinLoading(load);
  } catch (error) {
    if (isChangeOfFrozen(error))
      error.message += ` (${placeOf(error)}); built-in objects are frozen in a state machine, so import what a polyfill exports instead of installing it`;
    throw error;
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
  disguiseDrafts();
  // Deno 2.8 lacks the named export, and could then not even import the client.
  Module.syncBuiltinESMExports();
}

/** The other ways to leave work for later than those of `forbidLateWork`. A module that is being loaded may wait. */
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

/** A module that starts a server through a library, such as Express, shows nothing of that in its own imports. */
function guardListening(): void {
  const remedy = 'start the server in the application, and keep the state machine in a module of its own';
  forbid(net.Server.prototype, 'server', ['listen'], remedy, isCausedByUser);
}
