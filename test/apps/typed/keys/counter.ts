/** A machine for tests of idempotency keys. Each run of a command returns a new number, so a repeat that ran is seen. */
import type { StandardSchemaV1 } from '@standard-schema/spec';
import { decodeOutcomes, encodeCalls, OUTCOME, TYPED_COMMAND } from '../../../../src/apps/typed/format/calls.ts';
import { RUNTIME_VERSION } from '../../../../src/apps/typed/format/runtimes.ts';
import { MACHINE_RUNTIME } from '../../../../src/apps/typed/runtime/bundle.ts';
import { encodeValue } from '../../../../src/apps/typed/values/index.ts';
import { defineMachine, type IdempotencyOptions } from '../../../../src/machine.ts';
import { Running, type Seen, seen } from '../runtime/running.ts';

export const MINUTE = 60_000;
export const DAY = 24 * 60 * MINUTE;
export const MEBIBYTE = 1024 * 1024;
const BATCH = 250;

const Anything: StandardSchemaV1 = { '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value }) } };

export const counter = (idempotency: IdempotencyOptions = {}, version = 1) =>
  defineMachine({
    name: 'counter',
    version,
    state: () => ({ count: 0 }),
    ...(version === 2 && { migrations: { 2: (old: { count: number }) => old } }),
    idempotency,
    commands: (command) => ({
      count: command(Anything, (state) => ++state.count),
      charge: command(Anything, (state) => ++state.count),
      echo: command(Anything, (state, input) => [++state.count, input]),
      /** Returns 200 bytes, of which about 60 differ from call to call. */
      receipt: command(Anything, (state, _input, { random }) => ({
        number: ++state.count,
        id: [random(), random(), random(), random()],
        status: 'confirmed',
        customer: `customer-${Math.floor(1e8 * random())}`,
        item: 'item-12345',
        totalCents: Math.floor(100_000 * random()),
        currency: 'EUR',
        createdAt: new Date(),
        isGift: false,
      })),
      padded: command(Anything, (state, length) => String(++state.count).padEnd(length as number)),
    }),
  });

interface Keyed {
  readonly scope?: string;
  readonly name?: string;
  readonly input?: unknown;
}

export class Counter extends Running {
  #keys = 0;

  constructor(idempotency?: IdempotencyOptions, from?: Counter, version?: number) {
    super(counter(idempotency, version), from);
    this.#keys = from === undefined ? 0 : from.#keys;
  }

  /** Like the constructor, but for a bundle of the given version of the typed runtime. */
  static async ofRuntime(runtime: number, idempotency?: IdempotencyOptions, from?: Counter): Promise<Counter> {
    await MACHINE_RUNTIME.load(`// typed runtime ${runtime}\n`, async () => {});
    try {
      return new Counter(idempotency, from);
    } finally {
      await MACHINE_RUNTIME.load(`// typed runtime ${RUNTIME_VERSION}\n`, async () => {});
    }
  }

  keyed(key: string, call: Keyed = {}): Seen {
    return seen(this.#applyAll([key], call));
  }

  /** Makes `count` calls with new keys, and returns how many of them ran. */
  flood(count: number, call: Keyed = {}): number {
    let ran = 0;
    for (let left = count; left > 0; left -= BATCH) {
      const keys = Array.from({ length: Math.min(left, BATCH) }, () => `flood-${this.#keys++}`);
      const outcomes = decodeOutcomes(this.#applyAll(keys, call), keys.length);
      ran += outcomes.filter(({ status }) => status === OUTCOME.returned).length;
    }
    return ran;
  }

  bound(name: string) {
    return this.machine.measureBounds!(this.nowMillis).find((bound) => bound.name === name)!;
  }

  snapshotBytes(): number {
    let bytes = 0;
    for (const piece of this.machine.snapshot!()) bytes += piece.length;
    return bytes;
  }

  #applyAll(keys: readonly string[], { scope, name = 'count', input }: Keyed): Uint8Array {
    const call = { name, input: encodeValue(input), annotations: { scope } };
    const calls = keys.map((key) => ({ ...call, key }));
    return this.apply(encodeCalls(TYPED_COMMAND.calls, calls))!;
  }
}
