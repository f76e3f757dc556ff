/** Runs the same steps on instances that are treated as differently as workers are, and finds which treatment matters. */
import { becomeHost } from './host.ts';
import { Instance, type Loader, Misuse, type Observation } from './instance.ts';
import type { CheckFailure, Counterexample, Step, Verdict } from './steps.ts';

interface Treatment {
  /** Has clock and randomness of another host. */
  readonly isElsewhere?: boolean;
  /** Gets only the queries that are for all, or only one that is the last step. */
  readonly queries?: 'for-all' | 'last';
  /** Goes through a snapshot after every step, within one instance of its module. */
  readonly restores?: boolean;
  /** Obeys the steps `restart`. */
  readonly restarts?: boolean;
}

interface Suspect {
  readonly treatment: Treatment;
  readonly kind: CheckFailure;
  /** How a report names the instance that is treated so. */
  readonly other: string;
}

/** A sound state machine is run only with this one. */
const EVERYTHING: Suspect = {
  treatment: { isElsewhere: true, queries: 'for-all', restores: true, restarts: true },
  kind: 'nondeterministic',
  other: 'on another worker',
};

/** The first treatment that makes a difference names the fault. */
const SUSPECTS: readonly Suspect[] = [
  { treatment: { isElsewhere: true }, kind: 'nondeterministic', other: 'on another worker' },
  { treatment: { queries: 'last' }, kind: 'query-changes-state', other: 'without the queries before' },
  { treatment: { restores: true }, kind: 'snapshot', other: 'restored from a snapshot' },
  { treatment: { restarts: true }, kind: 'module-state', other: 'on a worker that has restarted' },
];

interface Trace {
  /** Of the initial state, and then of each step; null for a query that was missed. */
  readonly seen: readonly (Observation | null)[];
  readonly misuse: Counterexample | null;
}

/** With `only`, just the treatment that shows this kind of fault is tried. */
export async function compare(steps: readonly Step[], load: Loader, only?: CheckFailure): Promise<Verdict> {
  const reference = await play(steps, load, {});
  const outcomes = reference.seen.slice(1).map((one) => one?.outcome ?? null);
  if (reference.misuse !== null) return { counterexample: reference.misuse, outcomes };
  const differs = async (
    { treatment, kind, other }: Suspect,
    length = steps.length,
  ): Promise<Counterexample | null> => {
    const { seen, misuse } = await play(steps.slice(0, length), load, treatment);
    for (const [position, one] of seen.entries()) {
      const detail = one && difference(reference.seen[position]!, one, other);
      if (detail) return { kind, position: position - 1, detail };
    }
    return misuse;
  };
  const any = await differs(SUSPECTS.find(({ kind }) => kind === only) ?? EVERYTHING);
  if (any === null || only !== undefined) return { counterexample: any, outcomes };
  for (const suspect of SUSPECTS) {
    const counterexample = await differs(suspect, any.position + 1);
    if (counterexample !== null) return { counterexample, outcomes };
  }
  return { counterexample: any, outcomes };
}

const gets = ({ queries }: Treatment, isForAll: boolean, isLast: boolean): boolean =>
  queries === undefined || (queries === 'last' ? isLast : isForAll);

async function play(steps: readonly Step[], load: Loader, treatment: Treatment): Promise<Trace> {
  becomeHost(treatment.isElsewhere ? 1 : 0);
  let module = await load();
  const instance = new Instance(module);
  const seen: (Observation | null)[] = [{ outcome: null, answer: '', digest: instance.digest }];
  try {
    for (const [position, step] of steps.entries()) {
      if (step.kind === 'query' && !gets(treatment, step.isForAll, position === steps.length - 1)) {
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
