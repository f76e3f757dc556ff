/**
 * Finds selected commands in a Redis server's replication stream. The commands in that stream are called effects. The
 * whole stream passes through this scan, so it must be fast: it skips unwanted commands by their declared lengths, and
 * allocates nothing for them.
 */

const STAR = 0x2a;
const ZERO = 0x30;
const CARRIAGE_RETURN = 0x0d;
const LOWER_CASE = 0x20;

export interface Effect {
  /** The command name, in lower case. */
  readonly name: string;
  /** The words after the name. */
  readonly words: readonly Buffer[];
  /** The byte range of the whole command in the scanned buffer. */
  readonly start: number;
  readonly end: number;
}

/**
 * Returns a word in lower case, for comparison with an option or command name. The word is cut to 32 bytes, since no
 * name is longer.
 */
export const keyword = (word: Buffer | undefined): string => word?.toString('latin1', 0, 32).toLowerCase() ?? '';

export function joined(pieces: readonly Uint8Array[]): Buffer {
  const [only] = pieces;
  if (only === undefined || pieces.length > 1) return Buffer.concat(pieces);
  return Buffer.from(only.buffer, only.byteOffset, only.length);
}

export class EffectScan {
  readonly #names: ReadonlyMap<number, string>;
  #bytes: Buffer = Buffer.alloc(0);
  #position = 0;

  /** `names` lists the commands to find, in lower case. */
  constructor(names: readonly string[]) {
    this.#names = new Map(names.map((name) => [hash(Buffer.from(name), 0, name.length), name]));
  }

  /**
   * Returns the selected commands in `bytes`, which must hold whole commands. Stops early if a command does not begin
   * with `*`.
   */
  find(bytes: Buffer): readonly Effect[] {
    const found: Effect[] = [];
    this.#bytes = bytes;
    this.#position = 0;
    while (bytes[this.#position] === STAR) {
      const start = this.#position;
      const count = this.#number();
      const nameAt = this.#skipWord();
      const name = this.#names.get(hash(bytes, nameAt, this.#position - 2));
      const isWanted = name !== undefined && name === keyword(bytes.subarray(nameAt, this.#position - 2));
      const words: Buffer[] | null = isWanted ? [] : null;
      for (let left = count - 1; left > 0 && this.#position < bytes.length; left--) {
        const wordAt = this.#skipWord();
        words?.push(bytes.subarray(wordAt, this.#position - 2));
      }
      if (words !== null) found.push({ name: name as string, words, start, end: this.#position });
    }
    this.#bytes = NOTHING;
    return found;
  }

  /** Skips one bulk string, and returns the position at which its content begins. */
  #skipWord(): number {
    const length = this.#number();
    const start = this.#position;
    this.#position += length + 2;
    return start;
  }

  /** Reads a line such as `$12` or `*3`, and returns its number. */
  #number(): number {
    const bytes = this.#bytes;
    let position = this.#position + 1;
    let number = 0;
    for (; position < bytes.length && bytes[position] !== CARRIAGE_RETURN; position++)
      number = number * 10 + (((bytes[position] as number) - ZERO) & 0xf);
    this.#position = position + 2;
    return number;
  }
}

const NOTHING = Buffer.alloc(0);

/** Hashes a command name regardless of case, so that the name can be looked up without creating a string. */
function hash(bytes: Buffer, start: number, end: number): number {
  let sum = 0;
  for (let position = start; position < Math.min(end, start + 32); position++)
    sum = (sum * 31 + ((bytes[position] as number) | LOWER_CASE)) & 0xffffff;
  return sum;
}
