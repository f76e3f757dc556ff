/**
 * The main loop of the state machine's thread. It receives tasks from `MachineHost` (host.ts), executes them in order,
 * and replies to each. An error of a command or query is an ordinary result, unless it is a command's failed
 * allocation. Any other error that escapes from a task is sent to the host, which then ends the thread, because the
 * state can no longer be trusted. So is a failed assertion, even if a handler or a `catch` of ours swallows its error.
 *
 * Each task has a number, `run`, which its reply repeats. While the state machine's code runs, `crashLocation` holds
 * that number in shared memory, so that the host can tell which task hangs or has crashed the thread.
 */

import { constants, getPriority, setPriority } from 'node:os';
import { types } from 'node:util';
import type { MessagePort } from 'node:worker_threads';
import { systemClock } from '../../base/clock.ts';
import { isScriptoriumError } from '../../base/errors.ts';
import { factoryArgumentOf, type MachineSettings } from '../../base/machine-settings.ts';
import { loadModule } from '../../base/require-module.ts';
import { expectTransfers, StagingBuffer, transferListOf } from '../../base/staging-buffer.ts';
import { onAssertionFailure } from '../../core/assert.ts';
import { nameThread, THREAD_NAMES } from '../../net/status/threads.ts';
import { receiveBlocks } from './block-feed.ts';
import type { BuiltInStateMachine } from './built-in-contract.ts';
import { type MachineRuntime, settingsTextOf } from './code.ts';
import type { StateMachine, StateMachineFactory } from './contract.ts';
import { CrashLocation } from './crash-location.ts';
import { flattenResults, type PackedTask, unpackTask } from './flat-messages.ts';
import { allowLateWork, forbidLateWork } from './late-work.ts';
import { type Mailbox, receive } from './mailbox.ts';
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
  FlatResults,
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

let runner: Runner | null = null;
let crashLocation = new CrashLocation();
let meter: MemoryMeter | null = null;
let gauge = new MemoryGauge();
/** Set by the first task, which loads the state machine. */
let staging: { readonly tasks: StagingBuffer; readonly results: StagingBuffer };
/**
 * The snapshot in progress, or null. The host sends a separate task for each block. `firstRun` is the number of the
 * task that asked for the first block. Applying an entry or loading code ends the snapshot.
 */
let snapshot: { readonly firstRun: number; readonly blocks: Generator<Uint8Array<ArrayBuffer>, void> } | null = null;
/** Holds the frozen state, if there is one. Applying entries leaves that state open, but loading code releases it. */
const slicer = new Slicer();
/**
 * The state machines whose method `freeze` may be called: built-in machines and typed machines. A user's machine may
 * have an unrelated method of that name. Or it may wrap a built-in machine, and add state that `freeze` would miss.
 */
const freezable = new WeakSet<StateMachine>();
/** The state machine that `runner` runs. */
let running: StateMachine | null = null;
/** True after a failed assertion. The thread then sends nothing more, and the host ends it. */
let hasFailedAssertion = false;

/** The first job of a thread that is started early (thread-pool.ts): loads the runtime that `entryPoint` exports. */
export async function preload(entryPoint: string | null): Promise<void> {
  if (entryPoint === null) return;
  const { MACHINE_RUNTIME } = await loadModule<{ MACHINE_RUNTIME: MachineRuntime }>(import.meta.url, entryPoint);
  await MACHINE_RUNTIME.preload();
}

/**
 * The entry point of the thread, and the last function that its thread pool (machine-thread.ts) calls. `serve` blocks
 * the thread while it waits for messages, so it is started only after this function has returned.
 */
export default function connect(mailbox: Mailbox): void {
  onAssertionFailure((error) => {
    // The thread runs on for a moment, but the host must blame the task that is running now.
    crashLocation.detach();
    fail(mailbox.port, error);
    hasFailedAssertion = true;
  });
  expectTransfers();
  setImmediate(() => serve(mailbox).catch((error: unknown) => fail(mailbox.port, error)));
}

async function serve(mailbox: Mailbox): Promise<never> {
  const { port } = mailbox;
  for (;;) {
    // The `await` lets pending promise callbacks of the state machine run. Otherwise they would pile up.
    const task = taskOf(await receive(mailbox));
    const isLoading = task.kind === 'load' || task.kind === 'codeUpgrade';
    const reply = isLoading ? { run: task.run, outcome: await loadWhileServing(port, task) } : handle(task);
    // Printed output leaves the thread only while its event loop runs, so flush the output before blocking again.
    if (process.stdout.writableLength > 0) await flushed(process.stdout);
    if (process.stderr.writableLength > 0) await flushed(process.stderr);
    post(port, reply);
    // Memory is measured after the reply, so that no caller waits for the measurement.
    if (task.kind === 'apply' || task.kind === 'read' || task.kind === 'slice') meter?.worked();
  }
}

/** Returns the task in a message. If the message also names code, the state machine is told of that code first. */
function taskOf(message: unknown): Task {
  if (typeof message === 'number' || Array.isArray(message)) return unpackTask(message as PackedTask, staging.tasks);
  const { loggedCodes, task } = message as Partial<TaskAfterCodes>;
  if (loggedCodes === undefined) return message as Task;
  for (const hash of loggedCodes) loaded().codeLogged(hash);
  return taskOf(task);
}

const flushed = (stream: NodeJS.WriteStream): Promise<unknown> => new Promise((resolve) => stream.write('', resolve));

/** Loads code asynchronously. Queries that arrive during the load are answered by the old state machine. */
function loadWhileServing(port: MessagePort, task: LoadTask | CodeUpgradeTask): Promise<LoadOutcome> {
  endSnapshot();
  slicer.end();
  let answer: (message: unknown) => void;
  return new Promise<LoadOutcome>((resolve, reject) => {
    answer = (message) => {
      try {
        post(port, handle(taskOf(message)));
      } catch (error) {
        reject(error);
      }
    };
    port.on('message', answer);
    (task.kind === 'load' ? load(task) : upgradeCode(loaded(), task)).then(resolve, reject);
  }).finally(() => port.off('message', answer));
}

function post(port: MessagePort, reply: Reply): void {
  if (hasFailedAssertion) return;
  if (Array.isArray(reply)) postResults(port, reply);
  else port.postMessage(reply, 'moved' in reply && reply.moved !== undefined ? [reply.moved] : []);
}

function postResults(port: MessagePort, results: FlatResults): void {
  const moved = transferListOf(results[0]);
  try {
    port.postMessage(results, moved);
  } catch (error) {
    results[3] = textOf(error); // the state machine's report cannot be cloned, so send the error in its place
    port.postMessage(results, moved);
  }
}

function cloneable(reports: Reports): Reports {
  try {
    return structuredClone(reports);
  } catch (error) {
    return textOf(error);
  }
}

function fail(port: MessagePort, error: unknown): void {
  try {
    post(port, { error });
  } catch {
    post(port, { error: new Error(textOf(error)) }); // what was thrown cannot be cloned
  }
}

function handle(task: Task): Reply {
  const machine = loaded();
  const { run } = task;
  switch (task.kind) {
    case 'apply': {
      endSnapshot();
      const began = systemClock.now();
      const outcome = machine.apply(task, staging.results.allocate);
      gauge.applyMillis += systemClock.now() - began;
      gauge.sessions = machine.sessions;
      return flattenResults(outcome, staging.results);
    }
    case 'read': {
      const outcome = machine.read(task);
      gauge.sessions = machine.sessions;
      return { run, outcome, moved: outcome.bytes.buffer };
    }
    case 'snapshot': {
      const outcome = nextBlock(machine, task);
      return { run, outcome, moved: 'block' in outcome ? outcome.block?.buffer : undefined };
    }
    case 'freeze':
      return { run, outcome: freeze(machine, task) };
    case 'slice': {
      const outcome = nextSlice(task);
      return { run, outcome, moved: outcome.kind === 'slice' ? outcome.buffer : undefined };
    }
    case 'release':
      return { run, outcome: slicer.end(task.freezeRun) };
    case 'stateHash':
      return { run, outcome: machine.stateHash() };
    case 'report':
      return { run, outcome: cloneable(machine.reports()) };
    case 'bounds':
      return { run, outcome: machine.measureBounds(task.nowMillis) };
    case 'restore':
      return { run, outcome: restore(machine, task) };
    case 'collect':
      return { run, outcome: meter?.collect() };
    default:
      throw new Error(`a ${task.kind} task arrived while other code was being loaded`);
  }
}

function loaded(): Runner {
  if (runner === null) throw new Error('no state machine is loaded in this thread');
  return runner;
}

/**
 * Closes an unfinished snapshot, so that its generator releases its resources. For example, an open database cursor
 * could make later commands fail.
 */
function endSnapshot(): void {
  try {
    snapshot?.blocks.return();
  } catch {
    // The error can be ignored: a failing `snapshot` leaves the state unchanged, and its blocks are no longer needed.
  }
  snapshot = null;
}

function nextBlock(machine: Runner, { run, firstRun }: SnapshotTask): SnapshotOutcome {
  if (run === firstRun) {
    endSnapshot();
    slicer.end();
    snapshot = { firstRun, blocks: machine.snapshot() };
  }
  if (snapshot?.firstRun !== firstRun) return { failure: 'a later call of apply or snapshot ended it' };
  crashLocation.begin(run, 0);
  try {
    const { done, value: block } = snapshot.blocks.next();
    if (done === true) return { block: null };
    meter?.worked();
    return { block };
  } catch (error) {
    return { failure: textOf(error) };
  } finally {
    crashLocation.end();
  }
}

function freeze(machine: Runner, task: FreezeTask): number | null {
  endSnapshot();
  slicer.end();
  const frozen = gauge.canFreeze ? machine.freeze() : null;
  if (frozen !== null) slicer.begin(task, frozen);
  return frozen?.index ?? null;
}

function nextSlice(task: SliceTask): SliceOutcome {
  crashLocation.begin(task.run, 0);
  const outcome = slicer.next(task);
  crashLocation.end();
  // The parts of a state are checked only when they have changed, so a later snapshot might overlook the same fault.
  if (outcome.kind === 'faulty' && running !== null) {
    freezable.delete(running);
    noteHowSnapshotsAreTaken();
  }
  return outcome;
}

/**
 * Tells the worker whether the state can be frozen, and the meter whether to keep room for a second copy of the state.
 * The answer depends on the version as which a built-in machine runs, and restoring a snapshot may raise that version.
 */
function noteHowSnapshotsAreTaken(): void {
  if (running === null || meter === null || meter.kind === 'copy') return;
  const frozen = freezable.has(running) ? loaded().freeze() : null;
  frozen?.release();
  gauge.canFreeze = frozen !== null;
  meter.kind = running.snapshot === undefined || frozen !== null ? 'single' : 'copied';
}

function restore(machine: Runner, { run, index, source }: RestoreTask): number {
  crashLocation.begin(run, 0);
  machine.restore(index, metered(receiveBlocks(source)));
  noteHowSnapshotsAreTaken();
  meter?.restored();
  crashLocation.end();
  return machine.nodeMajor;
}

function* metered(blocks: Iterable<Uint8Array>): Generator<Uint8Array, void> {
  for (const block of blocks) {
    meter?.worked();
    yield block;
  }
}

/**
 * Lowers the CPU priority, which on Linux affects only this thread (Node.js 20 and 24), although Node.js documents it
 * for the process. The change is relative to the current priority. Setting a fixed priority would fail in a process
 * that already runs at a lower one, because raising it is forbidden.
 */
function lowerPriority(): void {
  const { PRIORITY_BELOW_NORMAL, PRIORITY_LOW } = constants.priority;
  setPriority(Math.min(getPriority() + PRIORITY_BELOW_NORMAL, PRIORITY_LOW));
}

async function load(task: LoadTask): Promise<LoadOutcome> {
  nameThread(task.isCopy ? THREAD_NAMES.copy : THREAD_NAMES.machine);
  if (task.isBackground) lowerPriority();
  gauge = new MemoryGauge(task.gauge);
  staging = { tasks: new StagingBuffer(task.staging.tasks), results: new StagingBuffer(task.staging.results) };
  meter = new MemoryMeter(gauge);
  if (!task.isCopy) meter.quotaBytes = task.memoryBytes ?? null;
  meter.measureDeferredBytes = () => runner?.deferredHeapBytes() ?? 0;
  meter.runs(task.program);
  const machine = await create(task).catch(rethrowExplained);
  if (typeof machine === 'string') return outcomeOf(machine);
  crashLocation = new CrashLocation(task.crashLocation);
  if (task.notes !== undefined) crashLocation.notes = new EntryNotes(task.notes);
  if (task.isCopy) meter.kind = 'copy';
  runner = new Runner(machine, crashLocation, task.isCopy, Math.min(task.memoryBytes ?? Infinity, meter.heapBytes));
  running = machine;
  noteHowSnapshotsAreTaken();
  return outcomeOf(machine);
}

async function upgradeCode(machine: Runner, task: CodeUpgradeTask): Promise<LoadOutcome> {
  const next = await create(task).catch(rethrowExplained).catch(textOf);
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
    const progressed = (timeLimits = 1): void => crashLocation.beginLong(task.run, steps++, timeLimits);
    crashLocation.notes?.note(task.index);
    machine.upgradeCode(next, task.isFirst, { from: task.from, progressed });
    progressed();
    if (task.logged !== undefined) machine.codeLogged(task.logged);
    crashLocation.end();
  } catch (error) {
    throw new Error(`the new code cannot take over: ${textOf(error)}`, { cause: error });
  }
  running = next;
  noteHowSnapshotsAreTaken();
  meter?.runs(task.program);
  return outcomeOf(next);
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

/** Loads a module and returns its state machine. Returns a reason instead if the module has no usable machine. */
async function create({ kind, program, home, services }: LoadTask | CodeUpgradeTask): Promise<StateMachine | string> {
  allowLateWork();
  try {
    const factory = await loadProgram(program, home, kind === 'codeUpgrade');
    const machine = createChecked(factory, factoryArgumentOf(settingsTextOf(program)));
    if (typeof machine === 'string') return machine;
    if ('module' in program || isDefined(factory)) freezable.add(machine);
    return whyUnserved(machine, services) ?? machine;
  } finally {
    forbidLateWork();
  }
}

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
