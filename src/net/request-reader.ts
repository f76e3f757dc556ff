/**
 * Reads the requests of a client, but not those that it gave up while this process stood still. The kernel hands such requests out
 * before it tells that the client has left. So after a stall they are withheld until all that has come is read.
 */
import type { Socket } from 'node:net';
import { idleClock, systemClock } from '../base/clock.ts';

const TICK_MILLIS = 100;
/** A process that has not run for so long has stalled. For as long afterwards, what it reads may be old. */
const STALL_MILLIS = 500;
const MAX_WITHHELD_BYTES = 16 * 1024 * 1024;

let tickedAt: number | null = null;
let stallEndedAt = Number.NEGATIVE_INFINITY;

function tick(): void {
  const now = idleClock.now();
  if (now - (tickedAt ?? now) > STALL_MILLIS) stallEndedAt = now;
  tickedAt = now;
  idleClock.setTimer(TICK_MILLIS, tick);
}

/** Must be called before a port for such clients opens, since the first of them may come during a stall. */
export function watchForStalls(): void {
  if (tickedAt === null) tick();
}

function hasStalled(): boolean {
  const now = idleClock.now();
  return now - (tickedAt ?? now) > STALL_MILLIS || now - stallEndedAt < STALL_MILLIS;
}

export interface RequestHandlers {
  received(bytes: Buffer): void;
  /** The client sends no more. It may still read: TCP does not tell. */
  ended(): void;
}

/** `early`: what was read from the socket before. */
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
    if (withheld.length === 0 && !hasStalled()) received(bytes);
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
