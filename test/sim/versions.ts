/**
 * The simulated state machine in its versions. Each keeps a fingerprint of all commands that it has applied. The first answers with
 * the command itself, later ones add their number, so an answer tells which code gave it.
 */
import type { EntryContext, StateMachine } from '../../src/node/machine/contract.ts';
import { NUMBERED } from './log-tree.ts';
import { demand } from './violation.ts';

const NUMBER_BYTES = 6;
const NO_BYTES = new Uint8Array(0);

export const FIRST_VERSION = 1;

/** What is wrong with a version, if anything. */
export interface Flaws {
  /** It does not accept the state of the version before. */
  readonly refuses: boolean;
  /** It dies over one command in so many; 0: over none. */
  readonly diesOverOneIn: number;
}

export const FLAWLESS: Flaws = { refuses: false, diesOverOneIn: 0 };

export class SimulatedMachine implements StateMachine {
  readonly version: number;
  /** Fingerprint of all commands applied, in order. */
  state = 0;
  /** Where the numbered calls were applied. */
  readonly numbered = new Map<number, number>();
  /** Index of the first command over which it has died. */
  diedAt: number | null = null;
  /** A numbered call that was applied a second time. */
  repeated: number | null = null;
  readonly #flaws: Flaws;

  constructor(version: number, flaws: Flaws) {
    this.version = version;
    this.#flaws = flaws;
  }

  apply(command: Uint8Array, { index }: Pick<EntryContext, 'index'>): Uint8Array {
    const number = decodeNumber(command);
    if (number % this.#flaws.diesOverOneIn === 1) this.diedAt ??= index;
    this.state = (Math.imul(this.state, 31) + number + this.version) | 0;
    if (number < NUMBERED) return answerOf(this.version, command);
    if (this.numbered.has(number)) this.repeated ??= number;
    this.numbered.set(number, index);
    return answerOf(this.version, encodeNumber(index));
  }

  read(): Uint8Array {
    return NO_BYTES;
  }

  snapshot(): Iterable<Uint8Array> {
    return [this.version, this.state, ...[...this.numbered].flat()].map(encodeNumber);
  }

  restore(pieces: Iterable<Uint8Array>): void {
    const [madeBy = 0, state = 0, ...numbered] = [...pieces].map(decodeNumber);
    demand(madeBy <= this.version, 'restored-by-older-code', () => `version ${madeBy} by ${this.version}`);
    if (this.#flaws.refuses) throw new Error('it does not accept the state');
    this.state = state;
    for (let at = 0; at < numbered.length; at += 2)
      this.numbered.set(numbered[at] as number, numbered[at + 1] as number);
  }
}

export const answerOf = (version: number, bytes: Uint8Array): Uint8Array =>
  version === FIRST_VERSION ? bytes : Buffer.concat([bytes, Uint8Array.of(version)]);

/** The version that gave an answer. */
export const versionOf = (answer: Uint8Array): number => answer[NUMBER_BYTES] ?? FIRST_VERSION;

export function encodeNumber(value: number): Uint8Array {
  const bytes = Buffer.alloc(NUMBER_BYTES);
  bytes.writeIntLE(value, 0, NUMBER_BYTES);
  return bytes;
}

export const decodeNumber = (bytes: Uint8Array): number =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).readIntLE(0, NUMBER_BYTES);
