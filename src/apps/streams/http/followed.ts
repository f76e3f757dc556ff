/**
 * Reloads the HTTP port's token file and certificate without a restart. `follow` reads a value from files, and reads it
 * again when the files change.
 */

import type { Alarms } from '../../../base/alarms/alarms.ts';
import { UNUSABLE_FILE } from '../../../base/alarms/kinds.ts';
import { followFiles, timesOf } from '../../../base/follow-files.ts';
import type { Logger } from '../../../base/log.ts';

export interface Followed<T> {
  /** The result of the last successful read. */
  readonly value: T;
  onChange: (() => void) | null;
  close(): void;
}

export interface Reporting {
  readonly log: Logger;
  readonly alarms: Alarms;
}

/**
 * Calls `read` now, and again whenever a file in `paths` changes. Rejects if the first read fails. If a later read
 * fails, the old value stays in use and an alarm is raised. `name` describes the files in the alarm's message.
 */
export async function follow<T>(
  name: string,
  paths: readonly string[],
  read: () => Promise<T>,
  { log, alarms }: Reporting,
): Promise<Followed<T>> {
  const seen = await timesOf(paths);
  const readAgain = async (): Promise<void> => {
    const message = `the HTTP port cannot use its changed ${name}`;
    followed.value = await alarms.attempt(UNUSABLE_FILE, message, read);
    log.info({ paths }, 'the HTTP port has reloaded its files');
    followed.onChange?.();
  };
  const followed: { -readonly [K in keyof Followed<T>]: Followed<T>[K] } = {
    value: await read(),
    onChange: null,
    close: followFiles(paths, seen, readAgain),
  };
  return followed;
}
