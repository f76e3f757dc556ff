/**
 * A worker thread that holds a private copy of a user's state machine, outside any cluster. Tools send it log entries,
 * and get back each entry's outcome and duration, and whether the user's invariants hold. The copy needs its own thread
 * because loading a state machine replaces globals such as the clock. calls.ts starts the thread.
 */
import { hash } from 'node:crypto';
import { parentPort, workerData } from 'node:worker_threads';
import { describe } from '../../apps/testing/check/describe.ts';
import { exactLoader } from '../../apps/testing/check/instance.ts';
import { observe } from '../../apps/testing/check/observe.ts';
import { answerOf } from '../../apps/typed/client/outcomes.ts';
import { encodeCalls, OUTCOME, TYPED_COMMAND, TYPED_QUERY } from '../../apps/typed/format/calls.ts';
import type { Machine } from '../../apps/typed/format/definition.ts';
import { DEFAULT_REVISION } from '../../apps/typed/format/revisions.ts';
import { TypedMachine } from '../../apps/typed/runtime/machine.ts';
import { encodeValue } from '../../apps/typed/values/index.ts';
import { decodeSettings } from '../../base/machine-settings.ts';
import type { StateMachine } from '../../node/machine/contract.ts';
import { Entry } from '../../node/machine/entry.ts';
import { describeWrong, isResult, textOf } from '../../node/machine/result-writer.ts';
import { MAX_DIGEST_CHARACTERS } from '../../node/machine/runner.ts';
import { importCalls } from './calls-module.ts';
import { isDeliberate } from './errors.ts';

const { invariants = {} } = await importCalls(workerData.callsText);
const load = exactLoader(workerData);
let module = await load();
const isTyped = 'definition' in module;

/** Checks the user's invariants. Describes the first that is violated, or returns null if all hold. */
function brokenIn(state: unknown): string | null {
  for (const [name, holds] of Object.entries(invariants))
    try {
      const result = holds(state);
      if (result !== true && result !== undefined) return `"${name}" returns ${String(result)}`;
    } catch (error) {
      return `"${name}" throws ${textOf(error)}`;
    }
  return null;
}

/**
 * This file adds two handlers to a typed machine, both under this name: a no-op command, and a query that checks the
 * invariants.
 */
const OWN = '(scriptorium)';
const ownCall = (kind: number) => encodeCalls(kind, [{ name: OWN, key: '', input: encodeValue(undefined) }]);

function create(): StateMachine {
  const { definition } = module as Partial<Machine>;
  if (definition === undefined) return module();
  const commands = { ...definition.commands, [OWN]: { schema: null, run() {}, revision: DEFAULT_REVISION } };
  const queries = { [OWN]: { schema: null, run: brokenIn, revision: DEFAULT_REVISION } };
  return new TypedMachine({ ...definition, commands, queries }, decodeSettings(workerData.bundle.settings));
}

let machine = create();

/**
 * Applies one entry, and returns its outcome, its duration, and hashes of the result and the state. If `command` is
 * null, a typed machine gets the no-op command `OWN`, and a byte-level machine is not called.
 */
function apply(entry: Pick<Entry, 'index' | 'term' | 'timestampMillis'> & { command: Uint8Array | null }) {
  const command = entry.command ?? ownCall(TYPED_COMMAND.calls);
  const context = new Entry(entry.index, entry.term, entry.timestampMillis);
  const seen = { index: entry.index, micros: 0, isOverloaded: false, isWorded: false, isDeliberate: false };
  const applyCommand = () => {
    try {
      return machine.apply(command, context);
    } catch (error) {
      seen.isDeliberate = isDeliberate(error);
      throw error;
    }
  };
  const { outcome, answer } = observe(isTyped, () => {
    const start = performance.now();
    const result = entry.command || isTyped ? applyCommand() : undefined;
    seen.micros = 1000 * (performance.now() - start);
    if (result === undefined) return;
    if (!isResult(result)) throw new Error(`the state machine returned ${describeWrong(result)}`);
    seen.isOverloaded = isTyped && result[0] === OUTCOME.overloaded;
    // Detect whether the result quotes an error message, whose wording may differ between versions of Node.js.
    // `comparable` removes such messages, so a result that it changes must contain one.
    seen.isWorded = Buffer.compare(machine.comparable?.(result, command) ?? result, result) !== 0;
    return result;
  });
  const digest = machine.digest && String(machine.digest()).slice(0, MAX_DIGEST_CHARACTERS);
  return { ...outcome, ...seen, answer: hash('sha1', answer), digest };
}

/**
 * Handles one message from the parent thread. Each field of `task` asks for one step, and the steps run in this order:
 * - `pieces`: restarts the state machine as a worker would, by reloading the module and restoring the snapshot that
 *   consists of these pieces. If `pieces` is `'own'`, a snapshot of the current state is taken and restored.
 * - `entries`: applies these entries.
 * - `checks`: checks the invariants. The result's `millis` is the duration of this check.
 */
async function run(task: { pieces?: Uint8Array[] | 'own'; entries?: Parameters<typeof apply>[0][]; checks?: boolean }) {
  if (task.pieces !== undefined) {
    const pieces = task.pieces === 'own' ? Array.from(machine.snapshot!(), (it) => new Uint8Array(it)) : task.pieces;
    module = await load();
    machine = create();
    machine.restore?.(pieces.values());
  }
  const applied = task.entries?.map(apply) ?? [];
  machine.report?.(); // drains the changes that the state machine has collected, which would otherwise pile up
  const check = () => (isTyped ? answerOf(OWN, machine.read(ownCall(TYPED_QUERY.query))) : brokenIn(machine));
  const start = performance.now();
  return { applied, broken: task.checks ? check() : null, millis: performance.now() - start };
}

export type Run = typeof run;

parentPort?.postMessage(describe(module));
parentPort?.on('message', async (task) => parentPort?.postMessage(await run(task)));
