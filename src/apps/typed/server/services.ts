/** The two services of a typed state machine besides its named logs. */

import { FULL_SHARE, type Service, type WorkerContext } from '../../../service.ts';
import { haveAllPassed, TYPED_QUERY } from '../format/calls.ts';
import { WATCH_REQUEST } from '../format/watch.ts';
import { FIRE_TIMERS, FIRED } from '../timers/format.ts';
import { type TimerFigures, timersStatus } from '../timers/status.ts';
import { WatchedQueries } from './watched-queries.ts';

/** Timers often free memory, so they fire when it is full. But they may also fill it, so they stop well before its end. */
const MAX_MEMORY_SHARE = FULL_SHARE + (1 - FULL_SHARE) / 3;
/** Each entry fires a bounded number of timers, so a backlog gets many entries at once. */
const ENTRIES_FOR_BACKLOG = 16;

const FIRE = Uint8Array.of(FIRE_TIMERS);

/** Answers the queries that need more, or less, than a linearizable read. Its report says whether the state may have changed. */
export function queriesService(worker: Pick<WorkerContext, 'read' | 'barrier' | 'readApplied'>): Service {
  const watched = new WatchedQueries(worker);
  // Inputs that pass are checked again when they are applied, so they need no quorum here. A refusal is final, so it must not
  // come from code that a deploy has replaced.
  const check = async (query: Uint8Array, timeoutMillis: number): Promise<Uint8Array> => {
    const answer = await worker.readApplied(query);
    return haveAllPassed(answer) ? answer : await worker.read(query, timeoutMillis);
  };
  return {
    read(query, caller) {
      if (query[0] === TYPED_QUERY.watch) return watched.read(WATCH_REQUEST.decode(query), caller);
      return query[0] === TYPED_QUERY.check ? check(query, caller.timeoutMillis) : null;
    },
    applied(hasChanged) {
      if (hasChanged === true) watched.applied();
    },
    stop: () => watched.stop(),
  };
}

/**
 * Brings the time into a quiet log when a timer is due. The state machine decides what fires, so a deposed leader, or two
 * entries for one timer, do no harm.
 */
export function timersService(worker: WorkerContext): Service {
  let timers: TimerFigures | undefined;
  let hasBacklog = false;
  let failure: string | null = null;
  const fire = async (): Promise<void> => {
    const share = worker.memory()?.share ?? 0;
    const evenIfFull = share >= FULL_SHARE && share < MAX_MEMORY_SHARE;
    const entries = Array.from({ length: hasBacklog && !evenIfFull ? ENTRIES_FOR_BACKLOG : 1 }, () => FIRE);
    const last = (await worker.client.proposeBatch(entries, { evenIfFull })).results.at(-1);
    if (!(last instanceof Uint8Array)) throw last;
    const { nowMillis, nextMillis } = FIRED.decode(last);
    hasBacklog = nextMillis !== null && nextMillis < nowMillis;
    failure = null;
  };
  return {
    applied(report: TimerFigures | undefined) {
      timers = report;
      worker.wakeAt(timers?.nextMillis ?? null);
    },
    wake: () =>
      fire().catch((error: Error) => {
        failure = error.message;
        throw error;
      }),
    status() {
      if (timers === undefined) return undefined;
      const { nextMillis } = timers;
      const lateMillis = nextMillis !== null && worker.isLeader() ? Math.max(0, worker.loggedMillis() - nextMillis) : 0;
      return timersStatus({ ...timers, lateMillis, firingError: lateMillis > 0 ? failure : null });
    },
  };
}
