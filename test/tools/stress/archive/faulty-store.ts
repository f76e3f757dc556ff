/**
 * The folder into which the cluster of a stress run writes its archive. Faults can make the folder unavailable, or
 * delete, corrupt and truncate the objects in it.
 */
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { Semaphore } from '../../../../src/base/concurrency.ts';
import { formatCounted } from '../../../../src/base/format.ts';
import { sum } from '../../../../src/base/statistics.ts';
import { Archive } from '../../../../src/ops/archive/archive.ts';
import { FOLDERS, parseSegmentKey } from '../../../../src/ops/archive/format/names.ts';
import { prune } from '../../../../src/ops/archive/prune.ts';
import { openStore } from '../../../../src/ops/archive/store/open.ts';
import { UNFINISHED } from '../../../../src/ops/archive/store/store.ts';
import { until } from '../../../../src/tools/cluster/until.ts';
import type { Random } from '../../../../src/tools/stress/random.ts';

/** The kinds of damage to an object. Each function returns the object's new bytes, or null to delete the object. */
const STORE_FAULTS = {
  lost: () => null,
  damaged(bytes: Buffer, random: Random) {
    const changed = Buffer.from(bytes);
    changed[random.integer(0, bytes.length)]! ^= 1 << random.integer(0, 8);
    return changed;
  },
  cut: (bytes: Buffer, random: Random) => bytes.subarray(0, random.integer(0, bytes.length)),
};
export type StoreFault = keyof typeof STORE_FAULTS;

/** How many objects of each kind count as recent. Faults hit recent objects, which a restore is most likely to need. */
const RECENT = { segments: 5, snapshots: 1, parts: 1, dataBlobs: 100 };
const SHARE_OF_DATA_BLOBS = 0.25;
/** A fault damages no further data blob once it holds this many of their bytes in memory. */
const ENOUGH_DAMAGED_BYTES = 32 * 1024 * 1024;
/**
 * `prune` keeps this much history before the newest snapshot. The leader takes the archive for lost if it misses an
 * object that it has written within the last 5 s.
 */
const HISTORY_MILLIS = 8000;

/** A damaged object, with its bytes after the damage. `after` is null if the object was deleted. */
interface Victim {
  readonly path: string;
  readonly after: Buffer | null;
}

const isStillDamaged = ({ path, after }: Victim): boolean =>
  existsSync(path) ? after?.equals(readFileSync(path)) === true : after === null;

const isRepaired = (victim: Victim): boolean => existsSync(victim.path) && !isStillDamaged(victim);

export class FaultyStore {
  /** The path that the cluster uses. It is a symbolic link, so that the store can vanish and return atomically. */
  url!: string;
  #folder!: string;
  readonly #directory: string;
  #generation = 0;
  /** The objects whose damage this class does not undo. */
  #forGood: Victim[] = [];
  /** The counts of the damaged objects that are no longer in `#forGood`. */
  readonly #earlier = { damaged: 0, repaired: 0 };
  /** Keeps `prune` from deleting the objects that a fault is working on. */
  readonly #turn = new Semaphore(1);

  constructor(directory: string) {
    this.#directory = directory;
    this.#create();
  }

  /** Deletes the store, and makes an empty one with another URL. */
  async renew(): Promise<void> {
    this.#earlier.repaired += this.#forget(isRepaired);
    this.#forget(() => true);
    this.#leadTo('/dev/null');
    await rm(this.#folder, { recursive: true, maxRetries: 5 });
    this.#create();
  }

  #create(): void {
    this.#generation += 1;
    this.url = join(this.#directory, `archive-${this.#generation}`);
    this.#folder = join(this.#directory, `store-${this.#generation}`);
    mkdirSync(this.#folder);
    this.#leadTo(this.#folder);
  }

  /** How many objects were damaged permanently, and how many of these have been repaired since. */
  get counts(): { readonly damaged: number; readonly repaired: number } {
    return {
      damaged: this.#earlier.damaged + this.#forGood.length,
      repaired: this.#earlier.repaired + this.#forGood.filter(isRepaired).length,
    };
  }

  /**
   * Deletes old history, with the code of the leader's own retention. That retention keeps at least a day, in which the
   * load of records would fill the disk.
   */
  prune(clusterId: string, shard: number): Promise<void> {
    return this.#turn.run(1, async () => {
      this.#earlier.repaired += this.#forget(isRepaired);
      const archive = new Archive(openStore(this.#folder), clusterId, null, undefined, shard);
      try {
        const newest = await archive.lister().startFor();
        if (newest !== null) await prune(archive, { days: 0, nowMillis: newest.millis - HISTORY_MILLIS });
      } finally {
        archive.close();
      }
      this.#forget(({ path, after }) => after !== null && !existsSync(path));
    });
  }

  /** Takes the matching objects out of `#forGood`, and returns their number. */
  #forget(matches: (victim: Victim) => boolean): number {
    const before = this.#forGood.length;
    this.#forGood = this.#forGood.filter((victim) => !matches(victim));
    this.#earlier.damaged += before - this.#forGood.length;
    return before - this.#forGood.length;
  }

  /** Makes every request to the store fail while `during` runs. */
  async away<T>(during: () => Promise<T>): Promise<T> {
    this.#leadTo('/dev/null');
    return await during().finally(() => this.#leadTo(this.#folder));
  }

  /**
   * Applies `fault` to some objects, and resolves with a description of the damage, for the report:
   * - Permanently, to one recent archive segment and to one object of the newest snapshot.
   * - Temporarily, to some data blobs. Permanent damage could destroy the only copy of a cold data blob.
   * @param prefix The folder of one shard's objects, within the archive.
   * @param during Runs while the data blobs are damaged. Must resolve with its own duration, as text.
   */
  damage(prefix: string, fault: StoreFault, random: Random, during: () => Promise<string>): Promise<string> {
    return this.#turn.run(1, () => this.#damage(prefix, fault, random, during));
  }

  async #damage(prefix: string, fault: StoreFault, random: Random, during: () => Promise<string>): Promise<string> {
    const hurt = (path: string): Victim & { readonly before: Buffer } => {
      const before = readFileSync(path);
      const after = STORE_FAULTS[fault](before, random);
      this.#replace(path, after);
      return { path, before, after };
    };
    const recent = (kind: keyof typeof RECENT): string[] => this.#recent(join(prefix, FOLDERS[kind]), RECENT[kind]);
    await until('an archived piece of the log', () => recent('segments')[0]);
    const kind = random.pick(['snapshots', 'parts'] as const);
    const ofSnapshot = this.#hasOlderStart(prefix) ? recent(kind) : [];
    this.#forGood.push(
      ...[random.pick(recent('segments')), ...ofSnapshot].map(hurt).map(({ path, after }) => ({ path, after })),
    );
    const dataBlobs: ReturnType<typeof hurt>[] = [];
    for (const path of random.subset(recent('dataBlobs'), SHARE_OF_DATA_BLOBS).toReversed())
      if (sum(dataBlobs.map(({ before }) => before.length)) < ENOUGH_DAMAGED_BYTES) dataBlobs.push(hurt(path));
    const time = await during();
    for (const { path, before } of dataBlobs.filter(isStillDamaged)) this.#replace(path, before);
    const what = `a piece of the log${ofSnapshot.length > 0 ? ' and of a snapshot' : ''} ${fault}`;
    return dataBlobs.length === 0 ? what : `${what}; also ${formatCounted(dataBlobs.length, 'data blob')}, for ${time}`;
  }

  /** Returns false if the archive begins at its newest snapshot. Damage to that snapshot would destroy all of it. */
  #hasOlderStart(prefix: string): boolean {
    const [oldest] = readdirSync(join(this.#folder, prefix, FOLDERS.segments)).sort();
    const beginsAtFirstEntry = parseSegmentKey(FOLDERS.segments + oldest)?.firstIndex === 1;
    return beginsAtFirstEntry || this.#recent(join(prefix, FOLDERS.snapshots), 2).length === 2;
  }

  #recent(name: string, count: number): string[] {
    const folder = join(this.#folder, name);
    const names = (existsSync(folder) ? readdirSync(folder) : []).filter((it) => !it.endsWith(UNFINISHED));
    return names
      .sort()
      .slice(-count)
      .map((it) => join(folder, it))
      .filter((path) => this.#forGood.every((victim) => victim.path !== path));
  }

  #replace(path: string, bytes: Buffer | null): void {
    if (bytes === null) rmSync(path);
    else {
      writeFileSync(`${this.#folder}.new`, bytes);
      renameSync(`${this.#folder}.new`, path);
    }
  }

  #leadTo(target: string): void {
    symlinkSync(target, `${this.url}.new`);
    renameSync(`${this.url}.new`, this.url);
  }
}
