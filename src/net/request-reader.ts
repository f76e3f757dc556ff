/**
 * Reads a client's requests, and drops the requests that the client gave up on while this process was stalled.
 *
 * During a stall (such as a long garbage collection, or SIGSTOP), a client may time out, disconnect, and send newer
 * requests to another server. Executing its old requests afterwards could overwrite the newer ones. The kernel delivers
 * the old bytes first, and only then reports that the connection has ended. So after a stall, input is withheld until
 * the socket has nothing more to read. If the connection has ended by then, the input is dropped.
 */
import type { Socket } from 'node:net';
import { idleClock, systemClock } from '../base/clock.ts';

/** The period of the timer with which this process notes that it is still running. */
const TICK_MILLIS = 100;
/** If the process was not seen running for longer than this, it has stalled. */
const STALL_MILLIS = 500;
/**
 * After a stall, requests count as possibly old until the process has caught up. It has caught up after this many
 * "quiet" turns of the event loop in a row. A turn is quiet if it brings no request. The number is high because new
 * connections may have queued up during the stall, and Node.js accepts only one connection per turn.
 */
const QUIET_TURNS = 64;
/** Catching up ends after this time at the latest, because a busy server never has enough quiet turns. */
const MAX_CATCH_UP_MILLIS = 500;
const MAX_WITHHELD_BYTES = 16 * 1024 * 1024;

/** When this process was last seen running; null until `watchForStalls` is called. */
let ranAt: number | null = null;
/** The quiet turns that are still needed to catch up after a stall; 0 if the process is not catching up. */
let turnsLeft = 0;
/** The time at which catching up ends at the latest. */
let caughtUpBy = 0;

function noteRunning(): void {
  const now = idleClock.now();
  if (now - (ranAt ?? now) > STALL_MILLIS) {
    if (turnsLeft === 0) systemClock.soon(countTurn);
    turnsLeft = QUIET_TURNS;
    caughtUpBy = now + MAX_CATCH_UP_MILLIS;
  }
  if (ranAt !== null) ranAt = now;
}

function countTurn(): void {
  turnsLeft = idleClock.now() < caughtUpBy ? turnsLeft - 1 : 0;
  if (turnsLeft > 0) systemClock.soon(countTurn);
}

function tick(): void {
  noteRunning();
  idleClock.setTimer(TICK_MILLIS, tick);
}

/** Starts to detect stalls. Call it before opening a port that uses `readRequests`, or an early stall may be missed. */
export function watchForStalls(): void {
  if (ranAt !== null) return;
  ranAt = idleClock.now();
  tick();
}

/** Whether a request that was just read may have arrived during a stall, so that its client may have given up. */
export function mayBeOld(): boolean {
  noteRunning();
  if (turnsLeft > 0) turnsLeft = QUIET_TURNS;
  return turnsLeft > 0;
}

/** The callbacks of `readRequests`. */
export interface RequestHandlers {
  /** Gets the next bytes, which may end within a request. */
  received(bytes: Buffer): void;
  /** The client has closed its sending side. It may or may not still be reading; TCP does not show which. */
  ended(): void;
}

/**
 * Passes a client's input to `received`, except input that the client gave up on while this process was stalled.
 * `early` holds the bytes that were already read from the socket.
 */
export function readRequests(socket: Socket, early: readonly Buffer[], { received, ended }: RequestHandlers): void {
  let withheld: Buffer[] = [];
  let withheldBytes = 0;
  const release = (): void => {
    const chunks = withheld;
    withheld = [];
    withheldBytes = 0;
    if (!socket.destroyed && !socket.readableEnded) for (const bytes of chunks) received(bytes);
  };
  const releaseWhenAllIsRead = (): void => {
    const before = withheldBytes;
    const check = (): void =>
      withheldBytes === before || withheldBytes >= MAX_WITHHELD_BYTES ? release() : releaseWhenAllIsRead();
    // Give the socket a chance to read more. That takes two `soon` calls, because the first callback may still run in
    // the current turn of the event loop, before any further read.
    systemClock.soon(() => systemClock.soon(check));
  };
  const take = (bytes: Buffer): void => {
    if (withheld.length === 0 && !mayBeOld()) received(bytes);
    else {
      withheldBytes += bytes.length;
      if (withheld.push(bytes) === 1) releaseWhenAllIsRead();
    }
  };
  socket.on('data', take).resume();
  for (const bytes of early) take(bytes);
  if (socket.readableEnded) ended();
  else socket.once('end', ended);
}
