/** Runs a typed state machine without a cluster, either as the leader's live state or as any other copy. */
import { type Call, decodeOutcomes, encodeCalls, TYPED_COMMAND } from '../../../../src/apps/typed/format/calls.ts';
import type { TelemetryReport } from '../../../../src/apps/typed/format/telemetry.ts';
import { decodeValue, encodeValue } from '../../../../src/apps/typed/values/index.ts';
import type { StateMachine, StateMachineFactory } from '../../../../src/node/machine/contract.ts';
import { Entry } from '../../../../src/node/machine/entry.ts';

export const callOf = (name: string, input?: unknown, rest: Partial<Call> = {}): Call => ({
  name,
  key: '',
  input: encodeValue(input),
  ...rest,
});

export class Reporting {
  readonly machine: StateMachine;
  nowMillis = 1_000_000;
  index = 0;
  readonly #isReported: boolean;

  constructor(factory: StateMachineFactory, isReported = true) {
    this.machine = factory(undefined);
    this.#isReported = isReported;
  }

  apply(command: Uint8Array): Uint8Array {
    return this.machine.apply(command, new Entry(++this.index, 1, this.nowMillis, undefined, this.#isReported))!;
  }

  /** Applies the calls as one entry, and returns the status and the value of each. */
  call(...calls: Call[]): unknown[] {
    const outcomes = decodeOutcomes(this.apply(encodeCalls(TYPED_COMMAND.calls, calls)), calls.length);
    return outcomes.map(({ status, value }) => [status, decodeValue(value)]);
  }

  fire(): void {
    this.apply(Uint8Array.of(TYPED_COMMAND.fire));
  }

  /** The report as the worker's thread would get it. */
  report(): TelemetryReport | null {
    return structuredClone(this.machine.report?.().telemetry as TelemetryReport | null);
  }

  restoreFrom(other: Reporting): this {
    this.machine.restore?.(Array.from(other.machine.snapshot?.() ?? [], (piece) => Uint8Array.from(piece)));
    this.index = other.index;
    this.nowMillis = other.nowMillis;
    return this;
  }
}
