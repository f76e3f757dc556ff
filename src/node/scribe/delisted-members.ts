/**
 * Remembers which members a scribe has taken off its list of peers. A list that lacks a member can mean two things: the
 * operator wants the member gone, or the list was written before the member joined. The leader may remove a healthy
 * voter only in the first case (core/worker/reconciler.ts), and only the scribe's earlier list tells the cases apart.
 *
 * A list usually changes by a restart, so the last list is kept in the file `peers` in the scribe's directory. The file
 * is not synced. If the file is lost, no member counts as delisted, and the leader only becomes more careful.
 */
import { readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Alarms } from '../../base/alarms/alarms.ts';
import { FAILING_JOB } from '../../base/alarms/kinds.ts';
import type { ScribeMember, StorageUuid } from '../../core/types.ts';

interface Remembered {
  readonly peers: readonly string[];
  readonly delisted: readonly StorageUuid[];
}

export class DelistedMembers {
  readonly #file: string;
  readonly #alarms: Alarms;
  #remembered: Remembered | null = null;
  /** The text that the file has, or is about to get. Null after a failed write. */
  #saved: string | null = null;
  #isWriting = false;

  constructor(directory: string, alarms: Alarms) {
    this.#file = join(directory, 'peers');
    this.#alarms = alarms;
  }

  /** Records the present list of peers. Returns those of `members` that an earlier list named, and this list lacks. */
  update(peers: readonly string[], members: readonly ScribeMember[]): readonly StorageUuid[] {
    const before = this.#remembered ?? this.#read();
    const delisted = members
      .filter(({ address }) => !peers.includes(address))
      .filter(({ storageUuid, address }) => before.peers.includes(address) || before.delisted.includes(storageUuid))
      .map(({ storageUuid }) => storageUuid);
    this.#remembered = { peers, delisted };
    void this.#save(`${JSON.stringify(this.#remembered)}\n`);
    return delisted;
  }

  #read(): Remembered {
    try {
      this.#saved = readFileSync(this.#file, 'utf8');
      const { peers, delisted } = JSON.parse(this.#saved);
      if (Array.isArray(peers) && Array.isArray(delisted)) return { peers, delisted };
    } catch {
      // The file is missing or torn.
    }
    return { peers: [], delisted: [] };
  }

  async #save(text: string): Promise<void> {
    if (this.#isWriting || text === this.#saved) return;
    this.#isWriting = true;
    const write = () => writeFile(this.#file, text);
    this.#saved = await this.#alarms.attempt(FAILING_JOB, 'the scribe cannot save its list of peers', write).then(
      () => text,
      () => null,
    );
    this.#isWriting = false;
  }
}
