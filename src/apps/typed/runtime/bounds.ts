/** The bounds of a typed state machine's own state (see src/base/alarms/bounds.ts). */
import type { Bound, BoundKind } from '../../../base/alarms/bounds.ts';
import { MAX_ENTRIES } from '../values/kinds.ts';
import type { Parts } from './parts.ts';

const CONTAINER_ENTRIES: BoundKind = {
  name: 'container-entries',
  counts: 'entries of one Map, Set, array or object',
  whenFull: 'a command that adds an entry to that container fails',
  remedy: 'delete old entries, for example with timers, or split the container in a migration',
};

const TIMERS: BoundKind = {
  name: 'timers',
  counts: 'pending and failed timers',
  whenFull: 'a command that sets one more timer fails',
  remedy: 'cancel timers whose work is done, or let one timer serve many entries of the state',
};

const FAILED_TIMERS: BoundKind = {
  name: 'failed-timers',
  counts: 'failed timers',
  whenFull: 'a command that sets one more timer fails',
  remedy: 'list the timers with `timers failed`, fix the cause, and run `timers retry`, or `timers drop`',
};

const KEPT_STATES: BoundKind = {
  name: 'kept-states',
  counts: 'states kept for a rollback',
  whenFull: 'the next migration drops the oldest kept state, whose version can then not be restored by a rollback',
  remedy: 'wait until the oldest kept state expires, or deploy a lower `rollback.keepMillis`',
};

const RECORDED_CALLS: BoundKind = {
  name: 'recorded-calls',
  counts: 'recorded calls since the last migration',
  whenFull: 'a rollback would lose the later calls',
  remedy:
    'if the migration is wrong, roll it back now; to gain time, deploy a higher `rollback.maxCalls`, or give a small shard more memory',
};

/** A path may contain keys of any length. */
const MAX_PATH_CHARACTERS = 300;

export function measureTypedBounds({
  store,
  timers,
  kept,
}: Pick<Parts, 'store' | 'timers' | 'kept'>): readonly Bound[] {
  const largest = store.largestContainer();
  const fullest = largest?.name.slice(0, MAX_PATH_CHARACTERS);
  return [
    { ...CONTAINER_ENTRIES, used: largest?.used ?? 0, limit: MAX_ENTRIES, fullest },
    { ...TIMERS, ...timers.use },
    { ...FAILED_TIMERS, ...timers.use, used: timers.stats.unresolved ?? 0, hasOwnAlarm: true },
    { ...KEPT_STATES, ...kept.statesUse },
    { ...RECORDED_CALLS, ...kept.runsUse, hasOwnAlarm: true },
  ];
}
