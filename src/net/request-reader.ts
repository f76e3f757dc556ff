/**
 * Reads the requests of a client, but not those that it gave up while this process stood still. The kernel hands such requests out
 * before it tells that the client has left. So after a stall they are withheld until all that has come is read.
 */
import type { Socket } from 'node:net';
import { idleClock, systemClock } from '../base/clock.ts';

const TICK_MILLIS = 100;
/** A process that has not run for so long has stalled. */
const STALL_MILLIS = 500;
/** It has caught up after so many turns of the event loop without a request. One turn accepts only one connection. */
const QUIET_TURNS = 64;
/** Under load there are no such turns. */
const MAX_CATCH_UP_MILLIS = 500;
const MAX_WITHHELD_BYTES = 16 * 1024 * 1024;

let ranAt: number | null = null;
let turnsLeft = 0;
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

/** Call this before a port opens that uses `readRequests`, since its first client may come during a stall of this process. */
export function watchForStalls(): void {
  if (ranAt !== null) return;
  ranAt = idleClock.now();
  tick();
}

/** Whether a request that was just read may have come during a stall of this process, so that its client may have given up. */
export function mayBeOld(): boolean {
  noteRunning();
  if (turnsLeft > 0) turnsLeft = QUIET_TURNS;
  return turnsLeft > 0;
}

/** What is told of a connection's input. */
export interface RequestHandlers {
  /** Gets the next bytes, which may end within a request. */
  received(bytes: Buffer): void;
  /** The client sends no more. It may still read: TCP does not tell. */
  ended(): void;
}

/**
 * Reads what a client sends, but not what it gave up while this process stood still. `early`: what was read from the socket before.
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
    systemClock.soon(() => systemClock.soon(check)); // the first turn may be the one that is reading now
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
