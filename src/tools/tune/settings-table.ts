/**
 * Compares each setting with the defaults. The table has only ratios: the settings were measured later than the loads, so
 * their own measurements would be a second answer to what the chosen load gives.
 */
import type { Table } from '../../ops/web/report-page.ts';
import { settingInWords } from './describe.ts';
import type { TuneReport } from './tune.ts';

function change(ratio: number): string {
  const percent = Math.round(100 * (ratio - 1));
  return Number.isFinite(percent) ? `${percent < 0 ? '−' : percent > 0 ? '+' : ''}${Math.abs(percent)} %` : '';
}

export function settingsTableOf({ settings, abRun }: Pick<TuneReport, 'settings' | 'abRun'>): Table {
  const defaults = settings.find(({ setting }) => setting === null)?.point;
  const rows = settings.flatMap(({ setting, point }) => {
    if (setting === null || defaults === undefined) return [];
    const name = settingInWords(setting);
    // The best of many rough measurements was also lucky, so its second measurement replaces the first.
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
