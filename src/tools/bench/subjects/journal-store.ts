/** Makes this project's DurableLog available to the benchmark, like the competing stores. */
import { DurableLog } from '../../../journal.ts';
import type { DurableLogOptions } from '../../../storage/durable-log.ts';
import type { Store, StoreKind } from './store.ts';

export const openLog = (directory: string, options: Partial<DurableLogOptions> = {}): Promise<DurableLog> =>
  DurableLog.open({ directory, create: true, ...options });

const TRIM_MILLIS = 50;

/** Opens a log and deletes its old entries every 50 ms, so that the log reuses its files as in production. */
export async function openTrimmed(directory: string, options: Partial<DurableLogOptions> = {}): Promise<Store> {
  const log = await openLog(directory, options);
  let trimming = Promise.resolve();
  const timer = setInterval(() => {
    trimming = log.truncatePrefix(log.lastIndex);
  }, TRIM_MILLIS);
  return {
    append: (entry) => log.append(entry),
    appendBatch: (entries) => log.appendBatch(entries),
    async close() {
      clearInterval(timer);
      await trimming;
      await log.close();
    },
  };
}

export const durableLog: StoreKind = { name: 'DurableLog', open: (directory) => openTrimmed(directory) };
