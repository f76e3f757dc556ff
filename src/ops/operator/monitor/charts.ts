/** What a cluster did in the last minutes, as lines over time. Made from what each server remembers of itself. */
import { median } from '../../../base/statistics.ts';
import type { Activity } from '../../../net/status/event-history.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';
import { answered, type ScribeReport } from './cluster-status.ts';

/** A value for each interval, the oldest first. Null: not known, or nothing was written. */
interface Line {
  readonly name: string;
  readonly values: readonly (number | null)[];
}

export interface Charts {
  readonly intervalMillis: number;
  /** Log entries that the cluster committed, for each second. */
  readonly throughput: readonly Line[];
  /** How long batches took to be durable on a quorum, in microseconds. A leader that was lost took its statistics along. */
  readonly commits: readonly Line[];
  /** Median time in which each scribe reported a batch as durable, in microseconds. */
  readonly scribes: readonly Line[];
}

type Numbers = readonly number[];

/** Joins lists that end at the same time and begin at different ones. */
function joined(lists: readonly Numbers[], join: (values: Numbers) => number | null): (number | null)[] {
  const length = Math.max(0, ...lists.map((list) => list.length));
  return Array.from({ length }, (_, at) => join(lists.flatMap((list) => list.at(at - length) ?? [])));
}

const largest = (values: Numbers): number | null => Math.max(0, ...values) || null;

/** Fills the beginning of the shorter lines, so that all have a value for each interval. */
function aligned(lines: readonly Line[], length: number): readonly Line[] {
  return lines.map(({ name, values }) => ({
    name,
    values: [...Array.from({ length: length - values.length }, () => null), ...values],
  }));
}

/** Only a leader tells of its scribes. */
const delaysOf = (scribeId: string, workers: readonly WorkerStatus[]): (number | null)[] =>
  joined(
    workers.flatMap(({ scribes }) => scribes.filter((one) => one.scribeId === scribeId)).map((one) => one.delaysMicros),
    largest,
  );

export function chartsOf(scribes: readonly ScribeReport[], workers: readonly WorkerStatus[]): Charts {
  const written = scribes.filter(answered).map(({ history }) => history.activity);
  const led = workers.map(({ history }) => history.activity);
  const intervalMillis = [...written, ...led][0]?.intervalMillis ?? 0;
  const seconds = intervalMillis / 1000;
  const length = Math.max(0, ...[...written, ...led].map(({ amounts }) => amounts.length));
  const entries = joined(
    written.map(({ amounts }) => amounts),
    (values) => (median(values) ?? 0) / seconds,
  );
  const percentile = (name: string, of: (activity: Activity) => Numbers): Line => ({
    name,
    values: joined(led.map(of), largest),
  });
  return {
    intervalMillis,
    throughput: aligned([{ name: 'entries', values: entries }], length),
    commits: aligned(
      [percentile('p50', ({ p50Micros }) => p50Micros), percentile('p99', ({ p99Micros }) => p99Micros)],
      length,
    ),
    scribes: aligned(
      [...new Set(scribes.map(({ scribeId }) => scribeId ?? '?'))].map((name) => ({
        name,
        values: delaysOf(name, workers),
      })),
      length,
    ),
  };
}
