/**
 * Simulates the thread of a worker's state machine in virtual time. It runs the real code that applies log entries.
 * The answer to every query is the applied index.
 */

import { runAll } from '../../src/base/steps.ts';
import type { EntryContext, StateMachine } from '../../src/node/machine/contract.ts';
import { CrashLocation } from '../../src/node/machine/crash-location.ts';
import { Runner } from '../../src/node/machine/runner.ts';
import type { MachineBatch } from '../../src/node/machine/tasks.ts';
import type { ApplyTarget } from '../../src/node/worker/apply/applier.ts';
import { NUMBERED } from './log-tree.ts';
import { demand } from './violation.ts';

const NUMBER_BYTES = 6;
const NO_BYTES = new Uint8Array(0);

/** A snapshot of a state machine, as the shipped code writes it. */
export interface ThreadState {
  readonly index: number;
  readonly blocks: readonly Uint8Array[];
}

export class SimulatedThread implements ApplyTarget {
  appliedIndex = 0;
  readonly #site: string;
  readonly #later: (run: () => void) => void;
  readonly #machine = new SimulatedMachine();
  readonly #runner = new Runner(this.#machine, new CrashLocation());
  #runs = 0;

  /** `later` runs a function after the thread's delay, unless the process has died by then. */
  constructor(site: string, later: (run: () => void) => void) {
    this.#site = site;
    this.#later = later;
  }

  get state(): number {
    return this.#machine.state;
  }

  get numbered(): ReadonlyMap<number, number> {
    return this.#machine.numbered;
  }

  /** The simulated thread never crashes without its process. */
  onCrash(): void {}

  upgradeCode(): never {
    throw new Error('code is upgraded only in the whole-system simulation');
  }

  save(): ThreadState {
    return { index: this.appliedIndex, blocks: [...this.#runner.snapshot()] };
  }

  restore({ index, blocks }: ThreadState): void {
    runAll(this.#runner.restoring(index, blocks));
    this.appliedIndex = index;
  }

  apply(batches: readonly MachineBatch[]): PromiseLike<readonly (Uint8Array | null)[]> {
    return this.#run(() => batches.map((batch) => this.#apply(batch)));
  }

  read(queries: readonly Uint8Array[]): PromiseLike<readonly Uint8Array[]> {
    return this.#run(() => queries.map(() => encodeNumber(this.appliedIndex)));
  }

  /** Returns a thenable whose listener runs in virtual time rather than in the event loop. It cannot be chained. */
  #run<Value>(work: () => Value): PromiseLike<Value> {
    // biome-ignore lint/suspicious/noThenProperty: that is what makes it a promise
    return { then: (taken) => this.#later(() => taken?.(work())) as never };
  }

  #apply({ section, ...batch }: MachineBatch): Uint8Array | null {
    const site = this.#site;
    const next = this.appliedIndex + 1;
    demand(batch.firstIndex === next, 'apply-order', () => `${site} gets ${batch.firstIndex}, not ${next}`);
    this.appliedIndex += batch.count;
    const bytes = new Uint8Array(section ?? NO_BYTES);
    const placed = [{ ...batch, sectionBytes: section?.length ?? null }];
    const outcome = this.#runner.apply({ kind: 'apply', run: ++this.#runs, batches: placed, bytes });
    const { repeated } = this.#machine;
    demand(repeated === null, 'applied-twice', () => `${site}: ${repeated} up to ${this.appliedIndex}`);
    return section !== null && batch.wantsResults ? outcome.bytes : null;
  }
}

/**
 * Keeps a fingerprint of the applied commands. The result of a command is the command, and of a numbered call its
 * index.
 */
class SimulatedMachine implements StateMachine {
  /** Fingerprint of all commands applied, in order. */
  state = 0;
  /** The index at which each numbered call was applied. */
  readonly numbered = new Map<number, number>();
  /** A numbered call that was applied a second time. */
  repeated: number | null = null;

  apply(command: Uint8Array, { index }: Pick<EntryContext, 'index'>): Uint8Array {
    const number = decodeNumber(command);
    this.state = (Math.imul(this.state, 31) + number) | 0;
    if (number < NUMBERED) return command;
    if (this.numbered.has(number)) this.repeated ??= number;
    this.numbered.set(number, index);
    return encodeNumber(index);
  }

  read(): Uint8Array {
    return NO_BYTES;
  }

  snapshot(): Iterable<Uint8Array> {
    return [this.state, ...[...this.numbered].flat()].map(encodeNumber);
  }

  restore(pieces: Iterable<Uint8Array>): void {
    const [state = 0, ...numbered] = [...pieces].map(decodeNumber);
    this.state = state;
    for (let at = 0; at < numbered.length; at += 2)
      this.numbered.set(numbered[at] as number, numbered[at + 1] as number);
  }
}

export function demandAnswer(
  index: number,
  expected: Uint8Array,
  { failed, bytes }: { failed: boolean; bytes: Uint8Array },
): void {
  const isOwn = !failed && Buffer.compare(bytes, expected) === 0;
  demand(isOwn, 'result-of-another', () => `entry ${index}: ${Buffer.from(bytes).toString('hex')}`);
}

export function encodeNumber(value: number): Uint8Array {
  const bytes = Buffer.alloc(NUMBER_BYTES);
  bytes.writeIntLE(value, 0, NUMBER_BYTES);
  return bytes;
}

export const decodeNumber = (bytes: Uint8Array): number =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).readIntLE(0, NUMBER_BYTES);
