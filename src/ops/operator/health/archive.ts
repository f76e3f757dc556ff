/** Whether the archive keeps up, is whole, and would go on under another leader. */
import { formatCount, formatSpan } from '../../../base/format.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';
import { about, CLUSTER, type Facts, leaderIn } from './facts.ts';
import type { Found } from './findings.ts';

const LATE_MILLIS = 10_000;

export const checkArchive = (facts: Facts): readonly Found[] => [
  ...checkProgress(leaderIn(facts)),
  ...facts.cluster.workers.flatMap(checkSettings),
];

function checkProgress(leader: WorkerStatus | null): readonly Found[] {
  const progress = leader?.archive?.progress;
  if (leader === null || progress === undefined) return [];
  const { lagMillis, lastError, gaps } = progress;
  const found: Found[] = [];
  const detail = lastError === null ? {} : { detail: lastError };
  if (lagMillis >= LATE_MILLIS)
    found.push({
      code: 'late-archive',
      where: CLUSTER,
      what: `the archive lags by ${formatSpan(lagMillis)}`,
      ...detail,
    });
  else if (lastError !== null)
    found.push({ code: 'failing-archive', where: CLUSTER, what: 'archiving fails', ...detail });
  const gap = gaps.at(-1);
  if (gap !== undefined) {
    const what = `the archive lacks the entries ${formatCount(gap.from)} to ${formatCount(gap.to)}`;
    found.push({ code: 'archive-gap', where: CLUSTER, what });
  }
  return found;
}

function checkSettings(worker: WorkerStatus): readonly Found[] {
  if (worker.archive === undefined) return [];
  const { setting, wanted, key, refusal } = worker.archive;
  if (key === 'missing') return [{ code: 'no-archive-key', ...about(worker), what: 'it lacks the key of the archive' }];
  const other = (what: string, detail?: string): Found[] => [
    { code: 'other-archive', ...about(worker), what, ...(detail !== undefined && { detail }) },
  ];
  if (setting === null) return other('it was started with an archive, but the cluster has none', refusal);
  if (key === 'unused') return other('it has a key, but the archive is not encrypted');
  if (wanted === null) return [];
  if (wanted.url !== setting.url) return other('it was started with another archive', wanted.url);
  return wanted.retentionDays === setting.retentionDays ? [] : other('it was started with other days of retention');
}
