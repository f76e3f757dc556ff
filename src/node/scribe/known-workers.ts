/**
 * Remembers the addresses of the workers in a file in the scribe's directory. Normally workers connect to scribes. But
 * if all scribes restart at new addresses, no worker can find them. Each scribe then reads this file, and connects to
 * the workers itself (worker-search.ts).
 */

import { readFileSync } from 'node:fs';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Alarms } from '../../base/alarms/alarms.ts';
import { FAILING_JOB } from '../../base/alarms/kinds.ts';
import { throwIfShortage } from '../../base/shortage.ts';
import { SERVER_ADDRESS_PATTERN } from '../../wire/fields.ts';

export const MAX_KNOWN_WORKERS = 16;

/** Each shard has its own workers, and so its own file. */
const fileOf = (directory: string, shard: number): string =>
  join(directory, shard === 0 ? 'workers' : `workers-${shard}`);

/** Removes the file of a deleted shard. */
export const forgetWorkers = (directory: string, shard: number): Promise<void> =>
  rm(fileOf(directory, shard), { force: true });

export class KnownWorkers {
  readonly #file: string;
  readonly #alarms: Alarms;
  #addresses: readonly string[];
  #isWriting = false;
  #hasFailed = false;

  constructor(directory: string, alarms: Alarms, shard = 0) {
    this.#alarms = alarms;
    this.#file = fileOf(directory, shard);
    this.#addresses = read(this.#file);
  }

  get addresses(): readonly string[] {
    return this.#addresses;
  }

  /**
   * Saves the addresses, unless the file already has them. There is no fsync, so a crash may lose them. Never rejects.
   */
  async note(workers: readonly string[]): Promise<void> {
    const addresses = workers.slice(0, MAX_KNOWN_WORKERS).toSorted();
    const isWritten = !this.#hasFailed && addresses.join() === this.#addresses.join();
    if (this.#isWriting || addresses.length === 0 || isWritten) return;
    this.#addresses = addresses;
    this.#isWriting = true;
    const write = () => writeFile(this.#file, `${addresses.join('\n')}\n`);
    const job = 'the scribe cannot save the addresses of the workers';
    this.#hasFailed = await this.#alarms.attempt(FAILING_JOB, job, write).then(
      () => false,
      () => true,
    );
    this.#isWriting = false;
  }
}

function read(file: string): readonly string[] {
  try {
    const lines = readFileSync(file, 'utf8').split('\n');
    return lines.filter((line) => SERVER_ADDRESS_PATTERN.test(line)).slice(0, MAX_KNOWN_WORKERS);
  } catch (cause) {
    throwIfShortage(`${file} cannot be read`, cause);
    return [];
  }
}
