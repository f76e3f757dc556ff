/** Hot reloading: a value that is read from files, and again when they change. */

import type { Alarms } from '../../../base/alarms/alarms.ts';
import { UNUSABLE_FILE } from '../../../base/alarms/kinds.ts';
import { followFiles, timesOf } from '../../../base/follow-files.ts';
import type { Logger } from '../../../base/log.ts';

export interface Followed<T> {
  /** From the last files that could be used. */
  readonly value: T;
  onChange: (() => void) | null;
  close(): void;
}

export interface Reporting {
  readonly log: Logger;
  readonly alarms: Alarms;
}

/** Rejects if `read` does so the first time. A later failure is an alarm, which calls the files `name`. */
export async function follow<T>(
  name: string,
  paths: readonly string[],
  read: () => Promise<T>,
  { log, alarms }: Reporting,
): Promise<Followed<T>> {
  const seen = await timesOf(paths);
  const readAgain = async (): Promise<void> => {
    followed.value = await alarms.attempt(UNUSABLE_FILE, `the changed ${name} of its HTTP port is not used`, read);
    log.info({ paths }, 'the HTTP port has read its files again');
    followed.onChange?.();
  };
  const followed: { -readonly [K in keyof Followed<T>]: Followed<T>[K] } = {
    value: await read(),
    onChange: null,
    close: followFiles(paths, seen, readAgain),
  };
  return followed;
}
