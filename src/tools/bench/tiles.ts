/** The answers at the top of the page of a run. The large figures are all those of one load, the best. */
import { formatCount, formatCounted, formatMicros } from '../../base/format.ts';
import { phraseTile, type Tile } from '../../ops/web/report-page.ts';
import { foundOf, isComplete, limitOf, nameOf, timesAsMuch } from './findings.ts';
import { allowedOf } from './hosts/hosts-table.ts';
import { type BenchReport, failedCalls, type Limit } from './report.ts';
import type { BenchRun } from './run.ts';

/** Loads with this part of the highest throughput count as equally fast. */
const AS_FAST = 0.95;

/** Of the fastest loads the one with the lowest p99. A load with failed calls counts only if all have some. */
export function bestOf(steps: readonly BenchReport[]): BenchReport {
  const clean = steps.filter(({ result }) => failedCalls(result) === 0);
  const candidates = clean.length > 0 ? clean : steps;
  const max = Math.max(...candidates.map(({ result }) => result.throughput));
  return candidates
    .filter(({ result }) => result.throughput >= AS_FAST * max)
    .reduce((best, step) => (step.result.latencyMicros.p99 < best.result.latencyMicros.p99 ? step : best));
}

function verdictTile({ steps, readBack }: BenchRun): Tile {
  const label = 'Verdict';
  const note = readBack === null ? 'nothing was read back' : foundOf(readBack);
  const failed = steps.reduce((sum, { result }) => sum + failedCalls(result), 0);
  if (readBack !== null && !isComplete(readBack)) return { label, value: '✗ Writes lost', note, health: 'bad' };
  if (failed > 0) return { label, value: `! ${formatCounted(failed, 'call')} failed`, note, health: 'warning' };
  if (steps.some(({ result }) => result.acknowledged === 0))
    return { label, value: '! No answers', note: 'a load had no acknowledged write', health: 'warning' };
  return { label, value: readBack === null ? '✓ No errors' : '✓ Verified', note, health: 'good' };
}

/** `allowed`: what the disks and round trips would allow, if that is known. */
export function limitTile(limit: Limit | null, label = 'The limit', allowed: string | null = null): Tile {
  if (limit === null) return phraseTile(label, 'not known: nothing that was measured tells');
  return phraseTile(
    label,
    limit.what,
    `${allowed === null ? '' : `The ${allowed}. `}What would help: ${limit.remedy}.`,
  );
}

/** Between hosts, a light load often waits for something else than the best one. Then both are shown. */
function limitTiles(run: BenchRun, best: BenchReport): Tile[] {
  const { steps } = run;
  const first = steps[0]!;
  const limit = limitOf({ ...run, steps: steps.slice(0, steps.indexOf(best) + 1) });
  if (first.cluster === undefined || first.limit == null || first.limit.kind === limit?.kind)
    return [limitTile(limit, 'The limit', allowedOf(best))];
  return [
    limitTile(first.limit, `The limit, ${nameOf(first, steps)}`, allowedOf(first)),
    limitTile(limit, `The limit, ${nameOf(best, steps)}`, allowedOf(best)),
  ];
}

function settingTile({ load }: BenchReport, steps: readonly BenchReport[]): Tile {
  const value = `${formatCounted(load.outstanding, 'call')} in flight, ${formatCounted(load.batch, 'write')} per call`;
  return steps.length === 1
    ? {
        label: 'The load',
        value,
        note: 'To compare loads, give --outstanding or --batch several numbers.',
        isWide: true,
      }
    : {
        label: 'The setting to use',
        value,
        note: `The best of ${steps.length} loads: of those within 5 % of the highest throughput, it has the lowest p99.`,
        isWide: true,
      };
}

export function tilesOf(run: BenchRun): Tile[] {
  const { steps } = run;
  const best = bestOf(steps);
  const { result, diskAlone } = best;
  const first = steps[0]!;
  const ratio = (value: number, alone: number | undefined): string[] =>
    alone ? [`${timesAsMuch(value, alone)} × the disk alone`] : [];
  const latencyTile = (percentile: 'p50' | 'p99'): Tile => {
    const micros = result.latencyMicros[percentile];
    const light = `${nameOf(first, steps)}: ${formatMicros(first.result.latencyMicros[percentile])}`;
    const notes = first === best ? ratio(micros, diskAlone?.latencyMicros[percentile]) : [light];
    return {
      label: `Latency, ${percentile}`,
      value: result.acknowledged === 0 ? '–' : formatMicros(micros),
      note: [nameOf(best, steps), ...notes].join('\n'),
    };
  };
  return [
    verdictTile(run),
    {
      label: 'Writes per second',
      value: formatCount(result.throughput),
      note: [nameOf(best, steps), ...ratio(result.throughput, diskAlone?.writesPerSecond)].join('\n'),
    },
    latencyTile('p50'),
    latencyTile('p99'),
    ...limitTiles(run, best),
    settingTile(best, steps),
  ];
}
