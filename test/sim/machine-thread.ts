/**
 * The thread of a state machine in virtual time. It runs the shipped code that applies log entries and that decides which orders
 * to swap the state machine are obeyed. The answer to a query is the index up to which everything is applied.
 */

import { ScriptoriumError } from '../../src/base/errors.ts';
import type { MachineCode, Swap } from '../../src/core/types.ts';
import { isSameCode } from '../../src/node/machine/code.ts';
import type { CrashHistory } from '../../src/node/machine/crash-history.ts';
import { CrashLocation } from '../../src/node/machine/crash-location.ts';
import { Runner } from '../../src/node/machine/runner.ts';
import { RunningCode } from '../../src/node/machine/running-code.ts';
import type { MachineBatch } from '../../src/node/machine/tasks.ts';
import type { ApplyTarget } from '../../src/node/worker/apply/applier.ts';
import { codeOf, type LoggedCode, versionIn } from './logged-code.ts';
import { answerOf, encodeNumber, SimulatedMachine } from './versions.ts';
import { demand, Violation } from './violation.ts';

const NO_BYTES = new Uint8Array(0);

/** A snapshot of a state machine, as the shipped code writes it. */
export interface ThreadState {
  readonly index: number;
  /** The module that made it, if the log names one. */
  readonly code: MachineCode | null;
  readonly blocks: readonly Uint8Array[];
}

/** Where the process of a worker runs. */
export interface Home {
  readonly workerId: string;
  /** Versions of the state machine whose modules lie there. */
  readonly versions: ReadonlySet<number>;
  /** There is no room for a second copy of the state. */
  readonly isOutOfMemory: boolean;
}

export interface ThreadOptions {
  readonly home: Home;
  /** The version that the command line names. */
  readonly named: number;
  readonly logged: LoggedCode;
  /** Shared by all threads of a process. */
  readonly crashes: CrashHistory;
  /** Runs something when the thread would come to it; never when the process is dead by then. */
  later(run: () => void): void;
}

export class SimulatedThread implements ApplyTarget {
  /** 0 again when the thread has died. */
  appliedIndex = 0;
  readonly #options: ThreadOptions;
  readonly #code: RunningCode;
  readonly #crashListeners: ((error: ScriptoriumError) => void)[] = [];
  #machine: SimulatedMachine;
  readonly #runner: Runner;
  #runs = 0;
  /** The last order that was obeyed. */
  #swappedAt = 0;
  #crash: ScriptoriumError | null = null;

  constructor(options: ThreadOptions) {
    this.#options = options;
    this.#code = new RunningCode(codeOf(options.named));
    this.#machine = this.#load(options.named);
    this.#runner = new Runner(this.#machine, new CrashLocation());
  }

  get state(): number {
    return this.#machine.state;
  }

  get numbered(): ReadonlyMap<number, number> {
    return this.#machine.numbered;
  }

  get code(): MachineCode {
    return this.#code.now;
  }

  onCrash(listener: (error: ScriptoriumError) => void): void {
    this.#crashListeners.push(listener);
  }

  /** Null where no snapshot can be taken: while the state machine is being swapped, and after a death. */
  save(): ThreadState | null {
    const { appliedIndex: index } = this;
    if (index === 0 || index < this.#swappedAt) return null;
    return { index, code: this.#code.logged, blocks: [...this.#runner.snapshot()] };
  }

  /** Throws CODE_MISSING if the log names a module that is not here. */
  restore({ index, code, blocks }: ThreadState): void {
    if (code !== null) this.#swap({ from: this.code, to: code }, 0);
    this.#runner.restore(index, blocks);
    this.appliedIndex = index;
    this.#options.crashes.applied(index);
  }

  apply(batches: readonly MachineBatch[]): PromiseLike<readonly (Uint8Array | null)[]> {
    return this.#run(() => {
      const results = batches.map((batch) => this.#apply(batch));
      const { diedAt } = this.#machine;
      if (diedAt !== null) this.#die(diedAt, 'a command');
      this.#options.crashes.applied(this.appliedIndex);
      return results;
    });
  }

  /** First the module is loaded. Queries that come meanwhile are answered by the old state machine. */
  swap(order: Swap, index: number): PromiseLike<void> {
    const { later } = this.#options;
    return new Later(
      (run) => later(() => later(run)),
      () => this.#alive(() => this.#swap(order, index)),
    );
  }

  read(queries: readonly Uint8Array[]): PromiseLike<readonly Uint8Array[]> {
    return this.#run(() => queries.map(() => answerOf(this.#machine.version, encodeNumber(this.appliedIndex))));
  }

  #run<Value>(work: () => Value): PromiseLike<Value> {
    return new Later(this.#options.later, () => this.#alive(work));
  }

  #alive<Value>(work: () => Value): Value {
    if (this.#crash !== null) throw this.#crash;
    return work();
  }

  #apply({ section, ...batch }: MachineBatch): Uint8Array | null {
    const { workerId: site } = this.#options.home;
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

  #swap(order: Swap, index: number): void {
    if (!this.#code.obeys(order, index)) return;
    if (!isSameCode(order.from, order.to)) {
      this.#machine = this.#load(versionIn(order.to));
      if (index > 0 && this.#options.home.isOutOfMemory) this.#die(index, 'no memory');
      try {
        this.#runner.swap(this.#machine);
      } catch (error) {
        if (error instanceof Violation) throw error;
        this.#die(index, String(error));
      }
    }
    this.#code.replaced(order.to);
    this.#swappedAt = index;
  }

  #load(version: number): SimulatedMachine {
    const { home, logged } = this.#options;
    if (!home.versions.has(version))
      throw new ScriptoriumError('CODE_MISSING', `${home.workerId} lacks version ${version}`);
    return new SimulatedMachine(version, logged.flawsOf(version));
  }

  #die(index: number, why: string): never {
    this.#options.crashes.ofLog(index);
    this.#crash = new ScriptoriumError('STATE_MACHINE_FAILED', `the thread died at index ${index}: ${why}`);
    this.appliedIndex = 0;
    for (const listener of this.#crashListeners) listener(this.#crash);
    throw this.#crash;
  }
}

/** A promise whose listener runs in virtual time, and not when the event loop comes to it. */
class Later<Value> implements PromiseLike<Value> {
  readonly #later: (run: () => void) => void;
  readonly #work: () => Value;

  constructor(later: (run: () => void) => void, work: () => Value) {
    this.#later = later;
    this.#work = work;
  }

  // biome-ignore lint/suspicious/noThenProperty: that is what makes it a promise
  then<Next>(
    taken?: ((value: Value) => Next | PromiseLike<Next>) | null,
    refused?: ((error: unknown) => void) | null,
  ): PromiseLike<never> {
    this.#later(() => {
      let value: Value;
      try {
        value = this.#work();
      } catch (error) {
        if (!(error instanceof ScriptoriumError)) throw error;
        refused?.(error);
        return;
      }
      taken?.(value);
    });
    return this as never; // nobody chains on it
  }
}
