/**
 * Decides what one run of the tests searches. Running the same seeds for every change finds nothing new, and running
 * every long suite for every change takes hours. So `.ci/run` passes the commit's hash, and the hash chooses the seeds
 * and a share of the long work. Different commits try different things, and the same commit always tries the same.
 *
 * Without a commit, as in `npm test`, the seeds begin at 1 and nothing is left out.
 */

/** Long work is divided into this many shares, and each commit takes one. */
export const SHARES = 16;
/** The slow test files are divided into fewer shares, so each of them has its turn more often. */
export const SLOW_SHARES = 4;

export class Rotation {
  /** The first seed. It is the number that the first seven digits of the hash spell, so a short hash is enough. */
  readonly seed: number;
  readonly hasCommit: boolean;
  /** The names of all parts among which `shareOf` had to choose by name. */
  readonly offered = new Set<string>();
  readonly #only: string | undefined;

  /** @param only - Makes `shareOf` choose the items whose names contain this text, whatever the commit is. */
  constructor(commit?: string, only?: string) {
    this.seed = commit === undefined ? 1 : Number.parseInt(commit.slice(0, 7), 16);
    this.hasCommit = commit !== undefined;
    this.#only = only;
  }

  /** Returns `count` consecutive seeds. */
  seeds(count: number): number[] {
    return Array.from({ length: count }, (_, at) => this.seed + at);
  }

  /**
   * Returns the parts or variants of a test that have their turn: one of a short list, or one share of a long list.
   * @param nameOf - Gives the name by which `--only` finds a part. Parts that are objects need it.
   */
  shareOf<Item>(items: readonly Item[], nameOf: (item: Item) => string = String): readonly Item[] {
    const only = this.#only;
    if (only !== undefined) {
      for (const item of items) this.offered.add(nameOf(item));
      return items.filter((item) => nameOf(item).includes(only));
    }
    if (!this.hasCommit) return items;
    const turns = Math.min(items.length, SHARES);
    return items.filter((_, at) => at % turns === this.seed % turns);
  }

  /**
   * The share of the long test files that has its turn, from 0 to SHARES - 1. It is the first digit of the hash. The
   * last digits of the seed decide in `shareOf`, so a long file does not meet the same part whenever it has its turn.
   */
  get shareOfLongFiles(): number {
    return Math.floor(this.seed / 16 ** 6) % SHARES;
  }

  /** The share of the slow test files that has its turn, from 0 to SLOW_SHARES - 1. The second digit of the hash decides. */
  get shareOfSlowFiles(): number {
    return Math.floor(this.seed / 16 ** 5) % SLOW_SHARES;
  }
}

// The runner sets these variables from its options `--commit` and `--only`.
const { TEST_COMMIT, TEST_ONLY } = process.env;

export const rotation = new Rotation(TEST_COMMIT, TEST_ONLY);

// A file's other tests would pass, and so hide that a mistyped `--only` has chosen nothing.
process.once('beforeExit', () => {
  const names = [...rotation.offered];
  if (TEST_ONLY === undefined || names.some((name) => name.includes(TEST_ONLY))) return;
  console.log(`✖ --only '${TEST_ONLY}' matches none of this file's ${names.length} parts\n${names.join('\n')}`);
  process.exitCode = 1;
});
