/** Builds the two tables that `scriptorium tune` shows in the terminal and on its page: the loads and the settings. */
import { formatCount, formatMicros } from '../../base/format.ts';
import type { Table } from '../../ops/web/report-page.ts';
import { defaultOf, optionName, unitOf } from './describe.ts';
import { keeps, percentileName, percentileOf } from './goal.ts';
import { frontierOf, isSameLoad, WORTH } from './load-choice.ts';
import type { Setting } from './settings.ts';
import type { TuneReport } from './tune.ts';

/** Lists the chosen load, and the loads that no other load beats in both throughput and latency. */
export function loadsTableOf(report: TuneReport): Table {
  const { goal, points } = report;
  const chosen = report.choice.point;
  const others = frontierOf(points, percentileOf(goal)).filter((point) => !isSameLoad(point, chosen));
  const shown = [chosen, ...others].sort((left, right) => left.throughput - right.throughput);
  return {
    title: 'The best load for each latency',
    isHalf: true,
    head: ['batch', 'queue depth', `${unitOf(report)}/s`, percentileName(goal), 'samples', ''],
    rows: shown.map((point) => [
      ...[point.batch, point.queueDepth, point.throughput].map(formatCount),
      formatMicros(point.latencyMicros[percentileOf(goal)]),
      formatCount(point.latencyMicros.count),
      keeps(goal, point.latencyMicros) ? (point === chosen ? '← best' : '') : 'misses the target',
    ]),
    emphasis: shown.map((point) => (point === chosen ? 'chosen' : 'plain')),
  };
}

/** Formats a ratio as a percentage change, such as `+12 %`. */
function change(ratio: number): string {
  const percent = Math.round(100 * (ratio - 1));
  return `${percent < 0 ? '−' : percent > 0 ? '+' : ''}${Math.abs(percent)} %`;
}

/**
 * Returns the best value of an option, and the evidence for it. Each value is first measured only briefly, so a value
 * that comes out ahead may have been lucky. The default therefore stays the best until paired rounds confirm a gain.
 */
function bestOf(report: TuneReport, option: Setting['option']): [best: string, evidence: string] {
  const { settings, abRun, applied, goal } = report;
  const unchanged = defaultOf(report, option);
  if (abRun?.setting.option === option && Number.isFinite(abRun.verdict.ratio.max)) {
    const { kind, ratio } = abRun.verdict;
    const gave = `${abRun.setting.value} gave ${change(ratio.median)} (${change(ratio.min)} to ${change(ratio.max)})`;
    if (applied?.kind === 'worse') return [unchanged, `${gave}, but then did worse`];
    if (kind === 'level' && ratio.median > 1 + WORTH) return [unchanged, `${gave}, but missed the target`];
    return [kind === 'behind' ? String(abRun.setting.value) : unchanged, gave];
  }
  const before = settings.find(({ setting }) => setting === null)?.point;
  if (before === undefined) return [unchanged, 'not compared'];
  const [ahead] = settings
    .filter(({ setting, point }) => setting?.option === option && point.throughput > (1 + WORTH) * before.throughput)
    .filter(({ point }) => keeps(goal, point.latencyMicros) || !keeps(goal, before.latencyMicros))
    .sort((left, right) => right.point.throughput - left.point.throughput);
  return [unchanged, ahead === undefined ? 'no gain seen' : `${ahead.setting!.value} may gain, unconfirmed`];
}

/** Lists each option that was tried, with its default beside its best value. */
export function settingsTableOf(report: TuneReport): Table {
  const options = new Set(report.settings.flatMap(({ setting }) => setting?.option ?? []));
  return {
    title: 'Settings',
    isHalf: true,
    head: ['setting', report.isRunning ? 'before' : 'default', 'best', 'throughput with other values'],
    rows: [...options].map((option) => [
      optionName(report, option),
      defaultOf(report, option),
      ...bestOf(report, option),
    ]),
    note: 'Only the most promising value is measured again, in paired rounds. Its range has a confidence of 95 %.',
  };
}
