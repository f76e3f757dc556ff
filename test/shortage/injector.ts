/** Controls shim.cc, which must be preloaded into this process. */
import { openSync, readSync, writeSync } from 'node:fs';

const KINDS = { descriptors: 1, threads: 2, mappings: 4 } as const;

/** One call fails, and so do all later calls of its kind for `millis`. */
export interface Shortage {
  readonly kind: keyof typeof KINDS;
  /** The `position` of the distinct call that fails, or ANY_CALL or NO_CALL. */
  readonly target: number;
  /** How many times that call succeeds first. */
  readonly skipped: number;
  readonly millis: number;
}

export const ANY_CALL = -1;
export const NO_CALL = -2;

/** The calls that shim.cc gives the same name. A distinct call keeps its position for as long as the process lives. */
export interface DistinctCall {
  readonly position: number;
  readonly name: string;
  /** How often the call was made in one run. */
  readonly count: number;
}

// The layout of `Plan` in shim.cc.
const FAILURES_AT = 16;
const DISTINCT_AT = 20;
const CALLS_AT = 24;
const CALL_BYTES = 128;
const NAME_AT = 4;
export const PLAN_BYTES = CALLS_AT + 512 * CALL_BYTES;

export class Injector {
  readonly #file = openSync(String(process.env.SHORTAGE_PLAN), 'r+');

  /** Runs `work` during a shortage. Resolves with the number of failed calls, and all distinct calls seen so far. */
  async during({ kind, target, skipped, millis }: Shortage, work: () => Promise<void>) {
    for (const { position } of this.#read().calls) this.#write(CALLS_AT + position * CALL_BYTES, [0]);
    this.#write(0, [0, target, skipped, millis, 0]);
    this.#write(0, [KINDS[kind]]);
    await work().finally(() => this.#write(0, [0]));
    return this.#read();
  }

  #read(): { failures: number; calls: DistinctCall[] } {
    const plan = Buffer.alloc(PLAN_BYTES);
    readSync(this.#file, plan, 0, PLAN_BYTES, 0);
    const calls = Array.from({ length: plan.readInt32LE(DISTINCT_AT) }, (_, position) => {
      const call = plan.subarray(CALLS_AT + position * CALL_BYTES).subarray(0, CALL_BYTES);
      return { position, name: call.toString('utf8', NAME_AT).replaceAll('\0', ''), count: call.readInt32LE(0) };
    });
    return { failures: plan.readInt32LE(FAILURES_AT), calls };
  }

  #write(at: number, fields: readonly number[]): void {
    const bytes = Int32Array.from(fields);
    writeSync(this.#file, bytes, 0, bytes.byteLength, at);
  }
}
