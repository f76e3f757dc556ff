/** Writes measurements in the text format of Prometheus, version 0.0.4. */
import type { Durations } from '../../base/durations.ts';

type Labels = Readonly<Record<string, string>>;

export interface Sample {
  readonly labels?: Labels;
  readonly value: number | Durations;
}

export interface Metric {
  readonly name: string;
  readonly type: 'gauge' | 'counter' | 'histogram';
  /** What it measures, in a sentence. docs/reference/metrics.md has the same. */
  readonly help: string;
  readonly samples: readonly Sample[];
}

export const EXPOSITION_TYPE = 'text/plain; version=0.0.4; charset=utf-8';

/** The buckets of every histogram end at powers of two: 64 µs, 128 µs and so on up to 16.8 s. */
const BUCKET_MICROS = Array.from({ length: 19 }, (_, power) => 64 * 2 ** power);
const MICROS = 1_000_000;

const escaped = (text: string): string => text.replaceAll('\\', '\\\\').replaceAll('\n', '\\n');
const escapedLabel = (text: string): string => escaped(text).replaceAll('"', '\\"');

function line(name: string, labels: Labels, value: number): string {
  const pairs = Object.entries(labels).map(([label, text]) => `${label}="${escapedLabel(text)}"`);
  return `${name}${pairs.length === 0 ? '' : `{${pairs.join(',')}}`} ${value}`;
}

function sampleLines(name: string, { labels = {}, value }: Sample): readonly string[] {
  if (typeof value === 'number') return [line(name, labels, value)];
  return [
    ...BUCKET_MICROS.map((end) => line(`${name}_bucket`, { ...labels, le: String(end / MICROS) }, value.below(end))),
    line(`${name}_bucket`, { ...labels, le: '+Inf' }, value.count),
    line(`${name}_sum`, labels, value.sumMicros / MICROS),
    line(`${name}_count`, labels, value.count),
  ];
}

/** Prometheus drops a whole scrape for one repeated name, and the metrics of services come from users' code. */
const isFirst = ({ name }: Metric, at: number, all: readonly Metric[]): boolean =>
  all.findIndex((other) => other.name === name) === at;

export const expositionOf = (metrics: readonly Metric[]): string =>
  metrics
    .filter(isFirst)
    .flatMap(({ name, type, help, samples }) => [
      `# HELP ${name} ${escaped(help)}`,
      `# TYPE ${name} ${type}`,
      ...samples.flatMap((sample) => sampleLines(name, sample)),
    ])
    .map((text) => `${text}\n`)
    .join('');
