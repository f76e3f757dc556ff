/**
 * Executes the tasks of a `MachineHost` (tasks.ts) on one state machine, and measures the machine's memory. It runs in
 * the state machine's thread (thread.ts), or inline in the worker's thread (inline-thread.ts).
 *
 * An error of a command or query is an ordinary result, unless it is a command's failed allocation. After any other
 * error that escapes from a task, the state can no longer be trusted.
 *
 * Each task has a number, `run`, which its reply repeats. While the state machine's code runs, `crashLocation` holds
 * that number in shared memory, so that the host can tell which task hangs or has crashed the thread.
 */

import { types } from 'node:util';
import { systemClock } from '../../base/clock.ts';
import { isScriptoriumError } from '../../base/errors.ts';
import { factoryArgumentOf, type MachineSettings } from '../../base/machine-settings.ts';
import { StagingBuffer } from '../../base/staging-buffer.ts';
import type { BlockSource } from './block-feed.ts';
import type { BuiltInStateMachine } from './built-in-contract.ts';
import { settingsTextOf } from './code.ts';
import type { StateMachine, StateMachineFactory } from './contract.ts';
import { CrashLocation } from './crash-location.ts';
import { flattenResults, type PackedTask, unpackTask } from './flat-messages.ts';
import { MemoryGauge } from './memory/memory-gauge.ts';
import { MemoryMeter } from './memory/memory-meter.ts';
import { isDefined, NO_MACHINE_EXPORTED } from './programs/exported-machine.ts';
import { loadProgram, rethrowExplained } from './programs/load.ts';
import { EntryNotes } from './replay-file.ts';
import { textOf } from './result-writer.ts';
import { Runner } from './runner.ts';
import { areOtherMachines } from './running-code.ts';
import { Slicer } from './slicer.ts';
import type {
  CodeUpgradeTask,
  FreezeTask,
  LoadOutcome,
  LoadTask,
  Reply,
  Reports,
  RestoreTask,
  SliceOutcome,
  SliceTask,
  SnapshotOutcome,
  SnapshotTask,
  Task,
  TaskAfterCodes,
} from './tasks.ts';

const METHODS = ['apply', 'read', 'snapshot', 'restore', 'digest'] as const;

/** The tasks that may wait, and so are executed by `Executor.executeLong`. */
export type LongTask = LoadTask | CodeUpgradeTask | RestoreTask;

export const isLong = (task: Task): task is LongTask =>
  task.kind === 'load' || task.kind === 'codeUpgrade' || task.kind === 'restore';

/** What differs between a thread that the state machine has for itself, and one that it shares. */
export interface Surroundings {
  /** Calls `load`, which evaluates a program and creates its state machine. */
  loading<T>(load: () => Promise<T>): Promise<T>;
  /** Resolves with the blocks of a snapshot, which can then be iterated without `await`. */
  blocksOf(source: BlockSource): Promise<Iterable<Uint8Array>>;
  /** Runs the steps of a long piece of work to their end. Calls `paused` whenever it lets other work run. */
  finish(steps: Iterator<void>, paused: () => void): Promise<void>;
}

export class Executor {
  crashLocation = new CrashLocation();
  readonly #surroundings: Surroundings;
  #runner: Runner | null = null;
  /** The state machine that `#runner` runs. */
  #running: StateMachine | null = null;
  #meter: MemoryMeter | null = null;
  #gauge = new MemoryGauge();
  /** Set by the first task, which loads the state machine. */
  #staging!: { readonly tasks: StagingBuffer; readonly results: StagingBuffer };
  /**
   * The snapshot in progress, or null. The host sends a separate task for each block. `firstRun` is the number of the
   * task that asked for the first block. Applying an entry or loading code ends the snapshot.
   */
  #snapshot: { readonly firstRun: number; readonly blocks: Generator<Uint8Array<ArrayBuffer>, void> } | null = null;
  /** Holds the frozen state, if there is one. Applying entries leaves that state open, but loading code releases it. */
  readonly #slicer = new Slicer();
  /**
   * The state machines whose method `freeze` may be called: built-in machines and typed machines. A user's machine may
   * have an unrelated method of that name. Or it may wrap a built-in machine, and add state that `freeze` would miss.
   */
  readonly #freezable = new WeakSet<StateMachine>();

  constructor(surroundings: Surroundings) {
    this.#surroundings = surroundings;
  }

  /** Returns the task in a message. If the message also names code, the state machine is told of that code first. */
  taskOf(message: unknown): Task {
    if (typeof message === 'number' || Array.isArray(message))
      return unpackTask(message as PackedTask, this.#staging.tasks);
    const { loggedCodes, task } = message as Partial<TaskAfterCodes>;
    if (loggedCodes === undefined) return message as Task;
    for (const hash of loggedCodes) this.#loaded.codeLogged(hash);
    return this.taskOf(task);
  }

  execute(task: Task): Reply {
    const machine = this.#loaded;
    const { run } = task;
    switch (task.kind) {
      case 'apply': {
        this.#endSnapshot();
        const { results } = this.#staging;
        const began = systemClock.now();
        const outcome = machine.apply(task, results.allocate);
        this.#gauge.applyMillis += systemClock.now() - began;
        this.#gauge.sessions = machine.sessions;
        return flattenResults(outcome, results);
      }
      case 'read': {
        const outcome = machine.read(task);
        this.#gauge.sessions = machine.sessions;
        return { run, outcome, moved: outcome.bytes.buffer };
      }
      case 'snapshot': {
        const outcome = this.#nextBlock(task);
        return { run, outcome, moved: 'block' in outcome ? outcome.block?.buffer : undefined };
      }
      case 'freeze':
        return { run, outcome: this.#freeze(task) };
      case 'slice': {
        const outcome = this.#nextSlice(task);
        return { run, outcome, moved: outcome.kind === 'slice' ? outcome.buffer : undefined };
      }
      case 'release':
        return { run, outcome: this.#slicer.end(task.freezeRun) };
      case 'stateHash':
        return { run, outcome: machine.stateHash() };
      case 'report':
        return { run, outcome: cloneable(machine.reports()) };
      case 'bounds':
        return { run, outcome: machine.measureBounds(task.nowMillis) };
      case 'collect':
        return { run, outcome: this.#meter?.collect() };
      default:
        throw new Error(`a ${task.kind} task arrived while other code was being loaded`);
    }
  }

  /** While code is loaded or upgraded, `execute` may be called with queries, which the old state machine answers. */
  async executeLong(task: LongTask): Promise<Reply> {
    const { run } = task;
    if (task.kind === 'restore') return { run, outcome: await this.#restore(task) };
    this.#endSnapshot();
    this.#slicer.end();
    return { run, outcome: await (task.kind === 'load' ? this.#load(task) : this.#upgradeCode(task)) };
  }

  /** Measures memory. Call it after the reply to `task`, so that no caller waits for the measurement. */
  replied({ kind }: Task): void {
    if (kind === 'apply' || kind === 'read' || kind === 'slice') this.#meter?.worked();
  }

  /** Frees what the thread would otherwise keep. */
  close(): void {
    this.#meter?.close();
    this.crashLocation.notes?.close();
  }

  get #loaded(): Runner {
    if (this.#runner === null) throw new Error('no state machine is loaded in this thread');
    return this.#runner;
  }

  /**
   * Closes an unfinished snapshot, so that its generator releases its resources. For example, an open database cursor
   * could make later commands fail.
   */
  #endSnapshot(): void {
    try {
      this.#snapshot?.blocks.return();
    } catch {
      // The error can be ignored: a failing `snapshot` leaves the state unchanged, and its blocks are no longer needed.
    }
    this.#snapshot = null;
  }

  #nextBlock({ run, firstRun }: SnapshotTask): SnapshotOutcome {
    if (run === firstRun) {
      this.#endSnapshot();
      this.#slicer.end();
      this.#snapshot = { firstRun, blocks: this.#loaded.snapshot() };
    }
    if (this.#snapshot?.firstRun !== firstRun) return { failure: 'a later call of apply or snapshot ended it' };
    this.crashLocation.begin(run, 0);
    try {
      const { done, value: block } = this.#snapshot.blocks.next();
      if (done === true) return { block: null };
      this.#meter?.worked();
      return { block };
    } catch (error) {
      return { failure: textOf(error) };
    } finally {
      this.crashLocation.end();
    }
  }

  #freeze(task: FreezeTask): number | null {
    this.#endSnapshot();
    this.#slicer.end();
    const frozen = this.#gauge.canFreeze ? this.#loaded.freeze() : null;
    if (frozen !== null) this.#slicer.begin(task, frozen);
    return frozen?.index ?? null;
  }

  #nextSlice(task: SliceTask): SliceOutcome {
    this.crashLocation.begin(task.run, 0);
    const outcome = this.#slicer.next(task);
    this.crashLocation.end();
    // The parts of a state are checked only when they have changed, so a later snapshot might overlook the same fault.
    if (outcome.kind === 'faulty' && this.#running !== null) {
      this.#freezable.delete(this.#running);
      this.#noteHowSnapshotsAreTaken();
    }
    return outcome;
  }

  /**
   * Tells the worker whether the state can be frozen, and the meter whether to keep room for a second copy of the state.
   * The answer depends on the version as which a built-in machine runs, and restoring a snapshot may raise that version.
   */
  #noteHowSnapshotsAreTaken(): void {
    const running = this.#running;
    const meter = this.#meter;
    if (running === null || meter === null || meter.kind === 'copy') return;
    const frozen = this.#freezable.has(running) ? this.#loaded.freeze() : null;
    frozen?.release();
    this.#gauge.canFreeze = frozen !== null;
    meter.kind = running.snapshot === undefined || frozen !== null ? 'single' : 'copied';
  }

  async #restore({ run, index, source }: RestoreTask): Promise<number> {
    const machine = this.#loaded;
    let steps = 0;
    const progressed = (): void => this.crashLocation.begin(run, steps++);
    progressed();
    const blocks = await this.#surroundings.blocksOf(source);
    await this.#surroundings.finish(machine.restoring(index, this.#metered(blocks)), progressed);
    this.#noteHowSnapshotsAreTaken();
    this.#meter?.restored();
    this.crashLocation.end();
    return machine.nodeMajor;
  }

  *#metered(blocks: Iterable<Uint8Array>): Generator<Uint8Array, void> {
    for (const block of blocks) {
      this.#meter?.worked();
      yield block;
    }
  }

  async #load(task: LoadTask): Promise<LoadOutcome> {
    this.#gauge = new MemoryGauge(task.gauge);
    this.#staging = { tasks: new StagingBuffer(task.staging.tasks), results: new StagingBuffer(task.staging.results) };
    const meter = new MemoryMeter(this.#gauge);
    this.#meter = meter;
    if (!task.isCopy) meter.quotaBytes = task.memoryBytes ?? null;
    meter.measureDeferredBytes = () => this.#runner?.deferredHeapBytes() ?? 0;
    meter.runs(task.program);
    const machine = await this.#create(task).catch(rethrowExplained);
    if (typeof machine === 'string') return outcomeOf(machine);
    this.crashLocation = new CrashLocation(task.crashLocation);
    if (task.notes !== undefined) this.crashLocation.notes = new EntryNotes(task.notes);
    if (task.isCopy) meter.kind = 'copy';
    const memoryBytes = Math.min(task.memoryBytes ?? Infinity, meter.heapBytes);
    this.#runner = new Runner(machine, this.crashLocation, task.isCopy, memoryBytes);
    this.#running = machine;
    this.#noteHowSnapshotsAreTaken();
    return outcomeOf(machine);
  }

  async #upgradeCode(task: CodeUpgradeTask): Promise<LoadOutcome> {
    const machine = this.#loaded;
    const next = await this.#create(task).catch(rethrowExplained).catch(textOf);
    if (typeof next === 'string') return outcomeOf(next);
    const name = nameOf(next);
    if (task.isFirst && areOtherMachines(task.name, name)) return { ...outcomeOf('it is another state machine'), name };
    try {
      if (!task.isFirst && task.name !== null && name !== task.name)
        throw new Error(
          `the state belongs to the machine ${task.name}, ` +
            `and this code ${name === null ? 'has no name' : `is named ${name}`}`,
        );
      if (!task.isFirst && next.restore === undefined) throw new Error('it has no `restore`');
      let steps = 0;
      const progressed = (timeLimits = 1): void => this.crashLocation.beginLong(task.run, steps++, timeLimits);
      this.crashLocation.notes?.note(task.index);
      await this.#surroundings.finish(
        machine.upgrading(next, task.isFirst, { from: task.from, progressed }),
        progressed,
      );
      progressed();
      if (task.logged !== undefined) machine.codeLogged(task.logged);
      this.crashLocation.end();
    } catch (error) {
      throw new Error(`the new code cannot take over: ${textOf(error)}`, { cause: error });
    }
    this.#running = next;
    this.#noteHowSnapshotsAreTaken();
    this.#meter?.runs(task.program);
    return outcomeOf(next);
  }

  /** Loads a module and returns its state machine. Returns a reason instead if the module has no usable machine. */
  #create({ kind, program, home, services }: LoadTask | CodeUpgradeTask): Promise<StateMachine | string> {
    return this.#surroundings.loading(async () => {
      const factory = await loadProgram(program, home, kind === 'codeUpgrade');
      const machine = createChecked(factory, factoryArgumentOf(settingsTextOf(program)));
      if (typeof machine === 'string') return machine;
      if ('module' in program || isDefined(factory)) this.#freezable.add(machine);
      return whyUnserved(machine, services) ?? machine;
    });
  }
}

function cloneable(reports: Reports): Reports {
  try {
    return structuredClone(reports);
  } catch (error) {
    return textOf(error);
  }
}

const outcomeOf = (made: BuiltInStateMachine | string): LoadOutcome =>
  typeof made === 'string'
    ? { refusal: made, name: null, canSnapshot: false, hasDigest: false, requiredServices: [] }
    : {
        refusal: null,
        name: nameOf(made),
        canSnapshot: made.snapshot !== undefined,
        hasDigest: made.digest !== undefined,
        requiredServices: made.requiredServices ?? [],
        handlerRevisions: made.handlerRevisions,
      };

/**
 * Returns the machine's name, or null if it has none. A `name` that is not a string causes no error, because a machine
 * that is already deployed might use that property for something else.
 */
const nameOf = ({ name }: StateMachine): string | null => (typeof name === 'string' && name !== '' ? name : null);

/** Returns why the worker's services cannot serve this state machine, or null if they can. */
function whyUnserved({ requiredServices, report }: StateMachine, services: LoadTask['services']): string | null {
  if (requiredServices === undefined) return null;
  if (!Array.isArray(requiredServices) || requiredServices.some((name) => typeof name !== 'string'))
    return 'its `requiredServices` must be an array of names';
  if (types.isAsyncFunction(report)) return 'its `report` is async; it must return its result directly, not a promise';
  const missing = requiredServices.find((name) => services?.includes(name) === false);
  if (missing === undefined) return null;
  const remedy = 'add the service to the option `services` of every worker';
  return `it requires the service ${missing}, which this worker lacks; ${remedy}`;
}

/** Calls the factory, and returns the state machine if it has the required methods. Otherwise returns the reason. */
function createChecked(factory: unknown, settings: MachineSettings | undefined): StateMachine | string {
  if (typeof factory !== 'function') return NO_MACHINE_EXPORTED;
  let machine: StateMachine;
  try {
    machine = (factory as StateMachineFactory)(settings);
  } catch (error) {
    // A factory refuses its settings by throwing BAD_OPTION.
    if (isScriptoriumError(error) && error.code === 'BAD_OPTION') return error.message;
    throw error;
  }
  if (typeof machine?.apply !== 'function' || typeof machine.read !== 'function')
    return 'the object that its factory returns must have the methods `apply` and `read`';
  if ((typeof machine.snapshot === 'function') !== (typeof machine.restore === 'function'))
    return 'the object that its factory returns has only one of `snapshot` and `restore`; it needs both or neither';
  const asynchronous = METHODS.find((name) => types.isAsyncFunction(machine[name]));
  return asynchronous === undefined
    ? machine
    : `its \`${asynchronous}\` is async; it must return its result directly, not a promise`;
}
