/** Controls shim.cc, which must be preloaded into this process. */
import { openSync, readSync, writeSync } from 'node:fs';

const KINDS = { descriptors: 1, threads: 2, mappings: 4 } as const;

/** The call number `first` of its kind fails, and so do all later calls of that kind for `millis`. */
export interface Shortage {
  readonly kind: keyof typeof KINDS;
  readonly first: number;
  readonly millis: number;
}

/** The fields of `Plan` in shim.cc. */
const FIELDS = 5;

export class Injector {
  readonly #file = openSync(String(process.env.SHORTAGE_PLAN), 'r+');

  /** Runs `work` during a shortage. Resolves with the number of calls that could have failed, and that have failed. */
  async during({ kind, first, millis }: Shortage, work: () => Promise<void>) {
    this.#write(0, first, millis, 0, 0);
    this.#write(KINDS[kind]);
    await work().finally(() => this.#write(0));
    const plan = new Int32Array(FIELDS);
    readSync(this.#file, plan, 0, plan.byteLength, 0);
    return { calls: plan[3]!, failures: plan[4]! };
  }

  #write(...fields: number[]): void {
    const bytes = Int32Array.from(fields);
    writeSync(this.#file, bytes, 0, bytes.byteLength, 0);
  }
}
