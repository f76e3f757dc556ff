/**
 * The core of `checkMachine`: runs the same steps on a reference instance of a state machine and on a second instance,
 * and compares their answers and the digests of their states.
 *
 * A "treatment" imitates one way in which real workers differ, such as a different clock or a restart. The second
 * instance gets all treatments at once. If the instances then diverge, each treatment is tried alone to find the cause.
 */
import { becomeHost } from './host.ts';
import { Instance, type Loader, Misuse, type Observation } from './instance.ts';
import type { CheckFailure, Counterexample, Step, Verdict } from './steps.ts';

interface Treatment {
  /** The instance sees the clock and the randomness of another host. */
  readonly isElsewhere?: boolean;
  /**
   * Which queries the instance gets. Skipping some imitates a real cluster, where each query reaches only one worker.
   * - `for-all`: only the queries marked `isForAll`.
   * - `last`: only a query that is the last step.
   * - absent: every query.
   */
  readonly queries?: 'for-all' | 'last';
  /** The instance is restored from a snapshot after every step, without reloading its module. */
  readonly restores?: boolean;
  /** At each `restart` step, the module is reloaded, and the instance is restored from a snapshot. */
  readonly restarts?: boolean;
}

/** A treatment, and the kind of fault that it reveals. */
interface Suspect {
  readonly treatment: Treatment;
  readonly kind: CheckFailure;
  /** The words by which the error message refers to the treated instance. */
  readonly other: string;
}

/** All treatments combined. This is tried first, so a correct state machine needs only one comparison. */
const EVERYTHING: Suspect = {
  treatment: { isElsewhere: true, queries: 'for-all', restores: true, restarts: true },
  kind: 'nondeterministic',
  other: 'on another worker',
};

/** The individual treatments. The first one that makes the instances diverge determines the kind of fault. */
const SUSPECTS: readonly Suspect[] = [
  { treatment: { isElsewhere: true }, kind: 'nondeterministic', other: 'on another worker' },
  { treatment: { queries: 'last' }, kind: 'query-changes-state', other: 'without the queries before' },
  { treatment: { restores: true }, kind: 'snapshot', other: 'restored from a snapshot' },
  { treatment: { restarts: true }, kind: 'module-state', other: 'on a worker that has restarted' },
];

interface Trace {
  /** The observation of the initial state, and then of each step. Null for a query that the instance did not get. */
  readonly seen: readonly (Observation | null)[];
  /** The fault that ended the run, or null. For example, the state machine made a forbidden call to the clock. */
  readonly misuse: Counterexample | null;
}

/** Runs the steps and returns the first fault, if any. With `only`, tries just the treatment for that kind of fault. */
export async function compare(steps: readonly Step[], load: Loader, only?: CheckFailure): Promise<Verdict> {
  const reference = await play(steps, load, {});
  const outcomes = reference.seen.slice(1).map((observation) => observation?.outcome ?? null);
  if (reference.misuse !== null) return { counterexample: reference.misuse, outcomes };
  const differs = async (
    { treatment, kind, other }: Suspect,
    length = steps.length,
  ): Promise<Counterexample | null> => {
    const { seen, misuse } = await play(steps.slice(0, length), load, treatment);
    for (const [position, observation] of seen.entries()) {
      const detail = observation && difference(reference.seen[position]!, observation, other);
      if (detail) return { kind, position: position - 1, detail };
    }
    return misuse;
  };
  const first = await differs(SUSPECTS.find(({ kind }) => kind === only) ?? EVERYTHING);
  if (first === null || only !== undefined) return { counterexample: first, outcomes };
  for (const suspect of SUSPECTS) {
    const counterexample = await differs(suspect, first.position + 1);
    if (counterexample !== null) return { counterexample, outcomes };
  }
  return { counterexample: first, outcomes };
}

const getsQuery = ({ queries }: Treatment, isForAll: boolean, isLast: boolean): boolean =>
  queries === undefined || (queries === 'last' ? isLast : isForAll);

/** Runs the steps on a new instance with the given treatment, and records what it answers. */
async function play(steps: readonly Step[], load: Loader, treatment: Treatment): Promise<Trace> {
  becomeHost(treatment.isElsewhere ? 1 : 0);
  let module = await load();
  const instance = new Instance(module);
  const seen: (Observation | null)[] = [{ outcome: null, answer: '', digest: instance.digest }];
  try {
    for (const [position, step] of steps.entries()) {
      if (step.kind === 'query' && !getsQuery(treatment, step.isForAll, position === steps.length - 1)) {
        seen.push(null);
        continue;
      }
      const ran = instance.run(step);
      const restarts = step.kind === 'restart' && treatment.restarts;
      if (restarts) module = await load();
      if (restarts || treatment.restores) instance.moveTo(module);
      seen.push({ ...ran, digest: instance.digest });
    }
    return { seen, misuse: null };
  } catch (error) {
    if (!(error instanceof Misuse)) throw error;
    return { seen, misuse: { kind: error.kind, position: seen.length - 1, detail: error.message } };
  }
}

function difference(expected: Observation, seen: Observation, other: string): string | null {
  if (expected.answer !== seen.answer)
    return `the last step ${expected.outcome?.text}, but ${other} it ${seen.outcome?.text}`;
  if (expected.digest === seen.digest) return null;
  return `the state then has the digest ${expected.digest}, but ${other} it has ${seen.digest}`;
}
