/**
 * Answers the SIZES_QUERY, from which a worker builds the summary of named logs in its status. Measuring all logs in
 * one query would delay commands for too long. So one query measures only:
 * - the logs that it lists in `names`;
 * - one slice of all logs: the first SLICE_LOGS logs whose names sort after the query's `after`.
 */
import { type LogSize, type Sizes, type SizesQuery, SLICE_LOGS, TOP_LOGS } from '../format/queries.ts';
import type { LogTable } from './table.ts';

export function measureLogs(table: LogTable, { after, names }: SizesQuery): Sizes {
  const sizeOf = (name: string): LogSize => {
    const { id, records } = table.at(name);
    return { name, id, firstIndex: records.firstIndex, nextIndex: records.nextIndex, bytes: records.byteLength };
  };
  const largest: LogSize[] = [];
  let sliceBytes = 0;
  let last = '';
  let left = SLICE_LOGS;
  for (const name of table.namesFrom(`${after}\0`)) {
    const bytes = table.at(name).records.byteLength;
    sliceBytes += bytes;
    if (bytes > (largest[TOP_LOGS - 1]?.bytes ?? 0)) {
      largest.splice(largest.findLastIndex((other) => other.bytes >= bytes) + 1, 0, sizeOf(name));
      largest.splice(TOP_LOGS);
    }
    if (--left > 0) continue;
    last = name;
    break;
  }
  const named = names.map(sizeOf).filter(({ id }) => id !== 0);
  return { count: table.count, sliceBytes, last, sizes: [...named, ...largest] };
}
