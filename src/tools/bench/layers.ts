/**
 * What `bench` does without options. It puts the same three questions to the disk alone, to the journal and to the
 * replicated log, so that a user sees what each layer costs.
 */
import { ScriptoriumError } from '../../base/errors.ts';
import { formatCount, formatMicros, formatSize, formatSpeed } from '../../base/format.ts';
import type { Table } from '../../ops/web/report-page.ts';
import { type DiskProbe, probeDisk } from '../../storage/journal-tools.ts';
import { diskIn } from '../load/hardware.ts';
import type { Subject } from '../load/subject.ts';
import { answerOf } from './answer.ts';
import { LARGE } from './plans/curves.ts';
import { type BenchRun, type Plan, type RunOptions, runPlan } from './run.ts';

const SMALL_BYTES = 256;
export const QUESTIONS = [
  { name: 'lone append', metric: 'p50', load: { batch: 1, blockSize: SMALL_BYTES, queueDepth: 1 } },
  { name: 'small appends', metric: 'writes/s', load: { batch: 1, blockSize: SMALL_BYTES, queueDepth: 1000 } },
  { name: 'large appends', metric: 'bytes/s', load: LARGE },
] as const;
const LAYERS = { journal: 'Journal', log: 'Replicated log' } as const;
type Layer = keyof typeof LAYERS;

/** The shares of a run's duration: for each of the six loads, for its warm-up, and for each test of the disk alone. */
const SHARES = { load: 0.1, warmup: 0.04, probe: 0.004 };
const MAX_PROBE_WRITES = 100_000;

const planOf =
  (layer: Layer, seconds: number): Plan =>
  async ({ run, measure, begin }) => {
    const times = { rate: null, seconds: Math.ceil(SHARES.load * seconds), warmupSeconds: SHARES.warmup * seconds };
    // The lone append comes last, when V8 has compiled its path, as in a service that has run for a while.
    for (const { name, metric, load } of QUESTIONS.toReversed()) {
      begin(`${LAYERS[layer].toLowerCase()}, ${name}`);
      const step = await measure({ ...load, ...times });
      run.answers.push(answerOf(`${LAYERS[layer]}, ${name}: ${formatSize(load.blockSize)}`, metric, step));
    }
  };

export interface LayersOptions extends Pick<RunOptions, 'compressibility' | 'note' | 'progress' | 'signal'> {
  readonly directory: string;
  /** The approximate duration of all measurements together. */
  readonly seconds: number;
  open(layer: Layer): Promise<Subject>;
}

/** Measures one layer after the other. The result has the steps of both logs, and the hardware of the last. */
export async function measureLayers(options: LayersOptions): Promise<BenchRun> {
  const { directory, seconds, signal } = options;
  const measure = async (layer: Layer): Promise<BenchRun> => {
    const subject = await options.open(layer);
    const given = { ...options, workload: layer, others: [] };
    return await runPlan(subject, planOf(layer, seconds), given).finally(() => subject.close());
  };
  options.progress('the disk alone');
  const disk = await probeDisk(directory, MAX_PROBE_WRITES, Math.ceil(1000 * SHARES.probe * seconds));
  if (signal.aborted)
    throw new ScriptoriumError('ABORTED', 'stopped before any log was measured, so there is no report');
  const journal = await measure('journal');
  if (!journal.isComplete) return { ...journal, disk };
  options.progress('starting three nodes');
  const log = await measure('log').catch((error: unknown) => (signal.aborted ? null : Promise.reject(error)));
  if (log === null) return { ...journal, disk, isComplete: false };
  const [noise] = [log.noise, journal.noise].sort((left, right) => takenIn(right) - takenIn(left));
  return {
    ...log,
    ...(noise !== undefined && { noise }),
    disk,
    steps: [...journal.steps, ...log.steps],
    answers: [...log.answers, ...journal.answers],
  };
}

/** The largest share of a host's processors that the run could not have. */
const takenIn = (noise: BenchRun['noise'] = []): number => Math.max(0, ...noise.map((it) => it.others + it.stolen));

/** Returns the name of each layer with its answers to QUESTIONS. An answer is undefined if it was not measured. */
export function layersOf({ answers }: BenchRun, probe: DiskProbe): [string, (number | undefined)[]][] {
  const disk = diskIn(probe);
  const smallRate = Math.max(
    ...probe.rows.map((row) => (row.bytes === probe.rows[0]!.bytes ? row.writesPerSecond : 0)),
  );
  const valuesOf = (layer: string) =>
    QUESTIONS.map(({ name }) => answers.find((answer) => answer.name.startsWith(`${layer}, ${name}:`))?.value);
  return [
    ['Disk alone', [disk?.p50Micros, smallRate, disk?.bytesPerSecond]],
    ...Object.values(LAYERS).map((layer): [string, (number | undefined)[]] => [layer, valuesOf(layer)]),
  ];
}

export function layersTable(run: BenchRun, probe: DiskProbe): Table {
  const { bytes: smallest = 0 } = probe.rows[0] ?? {};
  const cellsOf = ([lone, small, large]: readonly (number | undefined)[]): string[] => [
    lone ? formatMicros(lone) : '',
    small ? formatCount(small) : '',
    large ? formatSpeed(large) : '',
  ];
  const deepest = Math.max(...probe.rows.map(({ inFlight }) => inFlight));
  return {
    title: 'Results',
    head: ['', 'a lone append,\np50', 'small appends\na second', 'large\nappends'],
    rows: layersOf(run, probe).map(([layer, values]) => [layer, ...cellsOf(values)]),
    note:
      `The logs append ${formatSize(SMALL_BYTES)} with ${formatCount(QUESTIONS[1].load.queueDepth)} in flight, and ` +
      `${formatSize(LARGE.blockSize)} with ${LARGE.queueDepth}. The disk alone writes ${formatSize(smallest)} and 1 MiB, ` +
      `with up to ${deepest} in flight, in its fastest write mode. A log is faster at small appends, because it joins them into one write.`,
  };
}

/** Lists every test of the disk alone. */
export const probeTable = ({ rows }: DiskProbe): Table => ({
  title: 'The disk alone, in each write mode',
  head: ['write mode', 'in flight', 'block', 'p50', 'p99', 'writes/s', 'MiB/s', ''],
  rows: rows.map(({ writeMode, inFlight, bytes, p50Micros, p99Micros, writesPerSecond, failure }) => [
    writeMode,
    String(inFlight),
    formatSize(bytes),
    ...(failure === null
      ? [
          formatMicros(p50Micros),
          formatMicros(p99Micros),
          ...[1, bytes / 2 ** 20].map((unit) => formatCount(unit * writesPerSecond)),
        ]
      : ['', '', '', '', failure]),
  ]),
});
