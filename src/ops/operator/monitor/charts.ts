/**
 * Computes the data for the dashboard's charts of the last minutes. Each server records its own throughput and latency
 * in equal intervals, and reports them in its status. This file combines those records.
 */
import { median } from '../../../base/statistics.ts';
import type { Activity } from '../../../net/status/event-history.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';
import { answered, type ClusterStatus } from './cluster-status.ts';

/**
 * One line of a chart, with a value for each interval, oldest first. A value is null if it is unknown, or if nothing
 * was written in that interval.
 */
interface Line {
  readonly name: string;
  readonly values: readonly (number | null)[];
}

export interface Charts {
  readonly intervalMillis: number;
  /** Committed log entries per second. */
  readonly throughput: readonly Line[];
  /**
   * How long batches took to become durable on a quorum, in microseconds. Only the leader records this, in its own
   * status. So an interval has no values if the worker that led at that time has since stopped.
   */
  readonly commits: readonly Line[];
  /** For each scribe, the median time that it took to report a batch as durable, in microseconds. */
  readonly scribes: readonly Line[];
}

type Numbers = readonly number[];

/**
 * Combines several lists into one, by calling `join` with the values of each interval. The lists may differ in length,
 * and are aligned at their ends, because they all end now.
 */
function joined(lists: readonly Numbers[], join: (values: Numbers) => number | null): (number | null)[] {
  const length = Math.max(0, ...lists.map((list) => list.length));
  return Array.from({ length }, (_, at) => join(lists.flatMap((list) => list.at(at - length) ?? [])));
}

const largest = (values: Numbers): number | null => Math.max(0, ...values) || null;

/** Pads each line with nulls at its start, up to `length` values. */
function aligned(lines: readonly Line[], length: number): readonly Line[] {
  return lines.map(({ name, values }) => ({
    name,
    values: [...Array.from({ length: length - values.length }, () => null), ...values],
  }));
}

/** Returns how long a scribe took to report batches as durable, in each interval. Only the leader measures this. */
const delaysOf = (scribeId: string, workers: readonly WorkerStatus[]): (number | null)[] =>
  joined(
    workers.flatMap(({ scribes }) => scribes.filter((one) => one.scribeId === scribeId)).map((one) => one.delaysMicros),
    largest,
  );

const writtenIn = ({ scribes }: ClusterStatus): readonly Activity[] =>
  scribes.filter(answered).map(({ history }) => history.activity);

/** `shards` has the status of each shard. Their entries are added up, and the slowest shard gives each latency. */
export function chartsOf(shards: readonly ClusterStatus[]): Charts {
  const scribes = shards.flatMap((shard) => shard.scribes);
  const workers = shards.flatMap((shard) => shard.workers);
  const written = shards.flatMap(writtenIn);
  const led = workers.map(({ history }) => history.activity);
  const intervalMillis = [...written, ...led][0]?.intervalMillis ?? 0;
  const seconds = intervalMillis / 1000;
  const length = Math.max(0, ...[...written, ...led].map(({ amounts }) => amounts.length));
  const amountsOf = (shard: ClusterStatus): Numbers =>
    joined(
      writtenIn(shard).map(({ amounts }) => amounts),
      median,
    ).map((amount) => amount ?? 0);
  const entries = joined(shards.map(amountsOf), (values) => values.reduce((sum, value) => sum + value, 0) / seconds);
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
