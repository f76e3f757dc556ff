/**
 * Helpers for scripted scenarios. A scene is one script that is played in a new world. Its result is the script's
 * outcome or the invariant that broke, together with the last events.
 */
import type { Cores } from './cores.ts';
import type { Plan } from './plan.ts';
import { Trace } from './trace.ts';
import { Violation } from './violation.ts';
import { World } from './world.ts';

const LINES = 60;

export interface Scene<Outcome> {
  /** Null where an invariant was broken. */
  readonly outcome: Outcome | null;
  readonly violation: Violation | null;
  readonly lines: readonly string[];
}

export function playScene<Outcome>(
  seed: number,
  cores: Cores,
  adapt: (plan: Plan) => Plan,
  play: (world: World) => Outcome,
): Scene<Outcome> {
  const trace = new Trace(LINES);
  try {
    const outcome = play(new World(seed, cores, trace, adapt));
    return { outcome, violation: null, lines: trace.lines };
  } catch (error) {
    if (!(error instanceof Violation)) throw error;
    return { outcome: null, violation: error, lines: trace.lines };
  }
}

/**
 * Plays seeds 1 to `seeds` and returns their outcomes. Fails with the last events of the first that breaks an
 * invariant.
 */
export const outcomesOf = <Outcome>(seeds: number, play: (seed: number) => Scene<Outcome>): Outcome[] =>
  Array.from({ length: seeds }, (_, at) => {
    const { violation, outcome, lines } = play(at + 1);
    if (violation !== null) throw new Error(`seed ${at + 1}: ${violation.message}\n${lines.join('\n')}`);
    return outcome as Outcome;
  });

/** Advances time until `done` holds, for at most `millis`. Returns whether `done` holds. */
export function pass({ schedule }: World, millis: number, done: () => boolean = () => false): boolean {
  const until = schedule.now + millis;
  while (!done() && schedule.runNext(until));
  return done();
}

/** Adapts a plan to three scribes, no faults, a fast network and fast disks, and then applies the given changes. */
export const calm =
  (changes: Partial<Omit<Plan, 'worker'>>, worker: Partial<Plan['worker']> = {}) =>
  (plan: Plan): Plan => ({
    ...plan,
    scribes: 3,
    faults: new Map(),
    network: { fromMillis: 0.1, toMillis: 1 },
    disk: { ...plan.disk, toMillis: 2 },
    applyMillis: 0.5,
    ...changes,
    worker: { ...plan.worker, maxFedLearners: 64, maxUnappliedBytes: 1 << 20, ...worker },
  });

/**
 * Like `calm`, for scenes that measure time: no clients, clock drift, late messages or filler entries, and fixed disks.
 */
export const even: typeof calm = (changes, worker) =>
  calm(
    {
      clients: 0,
      disk: { fromMillis: 0.1, toMillis: 0.5, maxWritesPerSync: 100 },
      clockDrift: 0,
      lateMessages: false,
      syntheticEntries: 0,
      ...changes,
    },
    worker,
  );
