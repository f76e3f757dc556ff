/** Runs the same steps on instances that are treated as differently as workers are, and finds which treatment matters. */
import { becomeHost } from './host.ts';
import { Instance, Misuse, type Observation } from './instance.ts';
import type { Loader } from './modules.ts';
import type { CheckFailure, Finding, Step, Verdict } from './steps.ts';

interface Treatment {
  /** Has clock and chance of another host. */
  readonly isElsewhere?: boolean;
  /** Gets only the queries that are for all. */
  readonly missesQueries?: boolean;
  /** Goes through a snapshot after every step, within one instance of its module. */
  readonly restores?: boolean;
  /** Obeys the steps `restart`. */
  readonly restarts?: boolean;
}

const EVERYTHING: Treatment = { isElsewhere: true, missesQueries: true, restores: true, restarts: true };

/** The first treatment that makes a difference names the fault. */
const SUSPECTS: readonly { treatment: Treatment; kind: CheckFailure; other: string }[] = [
  { treatment: { isElsewhere: true }, kind: 'nondeterministic', other: 'on another worker' },
  { treatment: { missesQueries: true }, kind: 'query-changes-state', other: 'without the queries before' },
  { treatment: { restores: true }, kind: 'snapshot', other: 'restored from a snapshot' },
  { treatment: { restarts: true }, kind: 'module-state', other: 'on a worker that has restarted' },
];

interface Trace {
  /** Of the initial state, and then of each step; null for a query that was missed. */
  readonly seen: readonly (Observation | null)[];
  readonly misuse: Finding | null;
}

export async function compare(steps: readonly Step[], load: Loader): Promise<Verdict> {
  const reference = await play(steps, load, {});
  const outcomes = reference.seen.slice(1).map((one) => one?.outcome ?? null);
  if (reference.misuse !== null) return { finding: reference.misuse, outcomes };
  const differs = async (treatment: Treatment, kind: CheckFailure, other: string): Promise<Finding | null> => {
    const { seen, misuse } = await play(steps, load, treatment);
    for (const [position, one] of seen.entries()) {
      const detail = one && difference(reference.seen[position]!, one, other);
      if (detail) return { kind, position: position - 1, detail };
    }
    return misuse;
  };
  const any = await differs(EVERYTHING, 'nondeterministic', 'on another worker');
  if (any === null) return { finding: null, outcomes };
  for (const { treatment, kind, other } of SUSPECTS) {
    const finding = await differs(treatment, kind, other);
    if (finding !== null) return { finding, outcomes };
  }
  return { finding: any, outcomes };
}

async function play(steps: readonly Step[], load: Loader, treatment: Treatment): Promise<Trace> {
  becomeHost(treatment.isElsewhere ? 1 : 0);
  let module = await load();
  const instance = new Instance(module);
  const seen: (Observation | null)[] = [{ outcome: null, answer: '', digest: instance.digest }];
  try {
    for (const step of steps) {
      if (step.kind === 'query' && !step.isForAll && treatment.missesQueries) {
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
