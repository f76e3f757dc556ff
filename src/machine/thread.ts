/** Runs in the state machine's thread. If `handle` throws, the host ends the thread: its state cannot be trusted. */
import { constants, setPriority } from 'node:os';
import { types } from 'node:util';
import { receiveBlocks } from './block-feed.ts';
import type { StateMachine, StateMachineFactory } from './contract.ts';
import { CrashLocation } from './crash-location.ts';
import { allowLateWork, forbidLateWork } from './late-work.ts';
import { moved } from './machine-thread.ts';
import { MemoryGauge } from './memory/memory-gauge.ts';
import { MemoryMeter, type StateKind } from './memory/memory-meter.ts';
import { loadProgram, rethrowExplained } from './programs/load.ts';
import { textOf } from './result-writer.ts';
import { Runner } from './runner.ts';
import type { LoadOutcome, LoadTask, RestoreTask, SnapshotOutcome, SnapshotTask, SwapTask, Task } from './tasks.ts';

const METHODS = ['apply', 'read', 'snapshot', 'restore', 'digest'] as const;

let runner: Runner | null = null;
let crashLocation = new CrashLocation();
let meter: MemoryMeter | null = null;
let gauge = new MemoryGauge();
/** The last snapshot that was begun. Null if an entry was applied since then. */
let snapshot: { readonly firstRun: number; readonly blocks: Iterator<Uint8Array<ArrayBuffer>, void> } | null = null;

export default function handle(task: Task): unknown {
  if (task.kind === 'load') return load(task);
  if (runner === null) throw new Error('no state machine is loaded in this thread');
  if (task.kind === 'snapshot') return nextBlock(runner, task);
  if (task.kind === 'checkpoint') return runner.checkpoint();
  if (task.kind === 'restore') return restore(runner, task);
  if (task.kind === 'apply' || task.kind === 'swap') snapshot = null;
  if (task.kind === 'swap') return swap(runner, task);
  if (task.kind === 'collect') return meter?.collect();
  const outcome = task.kind === 'read' ? runner.read(task) : runner.apply(task);
  meter?.worked(task.kind === 'apply' ? task.bytes.length : 0);
  gauge.sessions = runner.sessions;
  return moved(outcome, outcome.bytes.buffer);
}

function nextBlock(machine: Runner, { run, firstRun }: SnapshotTask): unknown {
  if (run === firstRun) snapshot = { firstRun, blocks: machine.snapshot() };
  if (snapshot?.firstRun !== firstRun)
    return { failure: 'a later call of apply or snapshot ended it' } satisfies SnapshotOutcome;
  crashLocation.begin(run, 0);
  try {
    const { done, value: block } = snapshot.blocks.next();
    if (done === true) return { block: null } satisfies SnapshotOutcome;
    meter?.worked(block.length);
    return moved({ block } satisfies SnapshotOutcome, block.buffer);
  } catch (error) {
    return { failure: textOf(error) } satisfies SnapshotOutcome;
  } finally {
    crashLocation.end();
  }
}

function restore(machine: Runner, { run, index, source }: RestoreTask): void {
  crashLocation.begin(run, 0);
  machine.restore(index, metered(receiveBlocks(source)));
  meter?.sample();
  crashLocation.end();
}

function* metered(blocks: Iterable<Uint8Array>): Generator<Uint8Array, void> {
  for (const block of blocks) {
    meter?.worked(block.length);
    yield block;
  }
}

async function load(task: LoadTask): Promise<LoadOutcome> {
  if (task.isBackground) setPriority(0, constants.priority.PRIORITY_BELOW_NORMAL); // on Linux, 0 means this thread alone
  gauge = new MemoryGauge(task.gauge);
  meter = new MemoryMeter(gauge);
  const machine = await create(task).catch(rethrowExplained);
  if (typeof machine === 'string') return { refusal: machine, canSnapshot: false };
  crashLocation = new CrashLocation(task.crashLocation);
  meter.kind = task.isBackground ? 'copy' : kindOf(machine);
  runner = new Runner(machine, crashLocation);
  return { refusal: null, canSnapshot: machine.snapshot !== undefined };
}

/** Queries that come while the module is loaded are answered by the old state machine. */
async function swap(machine: Runner, task: SwapTask): Promise<LoadOutcome> {
  const next = await create(task).catch(rethrowExplained).catch(textOf);
  if (typeof next === 'string') return { refusal: next, canSnapshot: false };
  try {
    if (!task.isFirst && next.restore === undefined) throw new Error('it has no `restore`');
    machine.swap(next, task.isFirst);
  } catch (error) {
    throw new Error(`the new code cannot take over: ${textOf(error)}`, { cause: error });
  }
  if (meter !== null && meter.kind !== 'copy') meter.kind = kindOf(next);
  return { refusal: null, canSnapshot: next.snapshot !== undefined };
}

const kindOf = ({ snapshot }: StateMachine): StateKind => (snapshot === undefined ? 'single' : 'copied');

/** Returns the state machine of a module, or the reason why it has none that can be used. */
async function create({ program, home, options }: LoadTask | SwapTask): Promise<StateMachine | string> {
  allowLateWork();
  try {
    return checked(await loadProgram(program, home), options);
  } finally {
    forbidLateWork();
  }
}

function checked(factory: unknown, options: unknown): StateMachine | string {
  if (typeof factory !== 'function') return 'it has no state machine factory as its default export';
  const machine: StateMachine = (factory as StateMachineFactory)(options);
  if (typeof machine?.apply !== 'function' || typeof machine.read !== 'function')
    return 'what its factory makes has no apply or no read';
  if ((typeof machine.snapshot === 'function') !== (typeof machine.restore === 'function'))
    return 'what its factory makes has only one of snapshot and restore; it needs both or neither';
  const asynchronous = METHODS.find((name) => types.isAsyncFunction(machine[name]));
  return asynchronous === undefined
    ? machine
    : `its ${asynchronous} is async; it must return its result at once, not a promise`;
}
