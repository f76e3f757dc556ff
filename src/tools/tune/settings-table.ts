/**
 * Builds the table of `scriptorium tune` that compares each server setting with the defaults.
 *
 * The table shows changes in percent, because throughput drifts during a run. An absolute throughput in this table
 * could seem to contradict the maximum that `tune` measured earlier in the run.
 */
import type { Table } from '../../ops/web/report-page.ts';
import { settingInWords } from './describe.ts';
import type { TuneReport } from './tune.ts';

/** Formats a ratio as a percentage change, such as `+12 %`. */
function change(ratio: number): string {
  const percent = Math.round(100 * (ratio - 1));
  return Number.isFinite(percent) ? `${percent < 0 ? '−' : percent > 0 ? '+' : ''}${Math.abs(percent)} %` : '';
}

export function settingsTableOf({ settings, abRun }: Pick<TuneReport, 'settings' | 'abRun'>): Table {
  const defaults = settings.find(({ setting }) => setting === null)?.point;
  const rows = settings.flatMap(({ setting, point }) => {
    if (setting === null || defaults === undefined) return [];
    const name = settingInWords(setting);
    // Each setting is measured only briefly, so the one that came out best was probably lucky. `tune` therefore
    // compares that setting with the defaults a second time (`abRun`). Show the throughput from this second comparison.
    const again = abRun !== null && settingInWords(abRun.setting) === name ? abRun.verdict.ratio : null;
    const isSure = again !== null && Number.isFinite(again.max);
    return [
      [
        name,
        change(again !== null && Number.isFinite(again.median) ? again.median : point.throughput / defaults.throughput),
        change(point.latencyMicros.p50 / defaults.latencyMicros.p50),
        change(point.latencyMicros.p99 / defaults.latencyMicros.p99),
        isSure ? `${change(again.min)} to ${change(again.max)}` : 'rough',
      ],
    ];
  });
  return {
    title: 'Other settings against the defaults, near the chosen load',
    head: ['setting', 'throughput', 'p50', 'p99', 'how sure'],
    note: 'Rough: from a few rounds. The best setting is measured again, in turns with the defaults, which gives a range for its throughput.',
    rows,
  };
}
