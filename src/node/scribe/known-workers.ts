/**
 * Keeps the addresses of workers in a file of the scribe's directory. If all scribes have moved, none of them has a link to
 * a worker any more, and each finds the workers again by this file.
 */
import { readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ADDRESS_PATTERN } from '../../wire/fields.ts';

export const MAX_KNOWN_WORKERS = 16;

export class KnownWorkers {
  readonly #file: string;
  #addresses: readonly string[];
  #isWriting = false;

  constructor(directory: string) {
    this.#file = join(directory, 'workers');
    this.#addresses = read(this.#file);
  }

  get addresses(): readonly string[] {
    return this.#addresses;
  }

  /** Writes the addresses down if they are new. A crash or a full disk may lose them. */
  note(workers: readonly string[]): void {
    const addresses = workers.slice(0, MAX_KNOWN_WORKERS).toSorted();
    if (this.#isWriting || addresses.length === 0 || addresses.join() === this.#addresses.join()) return;
    this.#addresses = addresses;
    this.#isWriting = true;
    void writeFile(this.#file, `${addresses.join('\n')}\n`)
      .catch(() => {})
      .finally(() => {
        this.#isWriting = false;
      });
  }
}

function read(file: string): readonly string[] {
  try {
    const lines = readFileSync(file, 'utf8').split('\n');
    return lines.filter((line) => ADDRESS_PATTERN.test(line)).slice(0, MAX_KNOWN_WORKERS);
  } catch {
    return [];
  }
}
