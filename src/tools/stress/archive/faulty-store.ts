/** The folder into which a cluster under faults archives, and what can happen to it. */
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
import { join } from 'node:path';
import { FOLDERS } from '../../../ops/archive/format/names.ts';
import { UNFINISHED } from '../../../ops/archive/store/store.ts';
import { until } from '../../cluster/until.ts';
import type { Random } from '../random.ts';

/** What becomes of an object's bytes; null if it is gone. */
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

/** So many of the newest objects of a kind are likely to be needed still. */
const RECENT = { segments: 5, snapshots: 1, parts: 1, dataBlobs: 100 };
const SHARE_OF_DATA_BLOBS = 0.25;

interface Victim {
  readonly path: string;
  readonly before: Buffer;
  readonly after: Buffer | null;
}

const isStillDamaged = ({ path, after }: Victim): boolean =>
  existsSync(path) ? after?.equals(readFileSync(path)) === true : after === null;

export class FaultyStore {
  /** A link to the folder, so that the store can go away and come back in one step. */
  readonly url: string;
  readonly #folder: string;
  readonly #forGood: Victim[] = [];

  constructor(directory: string) {
    this.url = join(directory, 'archive');
    this.#folder = join(directory, 'store');
    mkdirSync(this.#folder);
    this.#leadTo(this.#folder);
  }

  /** Of the objects that were harmed for good. */
  get counts(): { readonly harmed: number; readonly repaired: number } {
    return { harmed: this.#forGood.length, repaired: this.#forGood.filter((it) => !isStillDamaged(it)).length };
  }

  /** Every request fails until `during` has ended. */
  async away<T>(during: () => Promise<T>): Promise<T> {
    this.#leadTo('/dev/null');
    return await during().finally(() => this.#leadTo(this.#folder));
  }

  /**
   * Harms a piece of the log and of the newest snapshot for good. Data blobs are put back after `during`, unless the cluster has
   * repaired them: a cold one has no other copy. Resolves with what was done, in words.
   */
  async harm(clusterId: string, harm: StoreFault, random: Random, during: () => Promise<string>): Promise<string> {
    const hurt = (path: string): Victim => {
      const before = readFileSync(path);
      const after = STORE_FAULTS[harm](before, random);
      this.#replace(path, after);
      return { path, before, after };
    };
    const recent = (kind: keyof typeof RECENT): string[] => this.#recent(join(clusterId, FOLDERS[kind]), RECENT[kind]);
    await until('an archived piece of the log', () => recent('segments')[0]);
    const ofSnapshot = recent(random.pick(['snapshots', 'parts'] as const));
    this.#forGood.push(...[random.pick(recent('segments')), ...ofSnapshot].map(hurt));
    const dataBlobs = random.subset(recent('dataBlobs'), SHARE_OF_DATA_BLOBS).map(hurt);
    const time = await during();
    for (const { path, before } of dataBlobs.filter(isStillDamaged)) this.#replace(path, before);
    const what = `a piece of the log${ofSnapshot.length > 0 ? ' and of a snapshot' : ''} ${harm}`;
    return dataBlobs.length === 0 ? what : `${what}; so were ${dataBlobs.length} data blobs, for ${time}`;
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
