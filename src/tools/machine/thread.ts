/** Applies commands to a copy of a user's state machine. Loading one replaces globals, so it has a thread of its own. */
import { hash } from 'node:crypto';
import { parentPort, workerData } from 'node:worker_threads';
import { describe } from '../../apps/testing/check/describe.ts';
import { exactLoader } from '../../apps/testing/check/instance.ts';
import { observe } from '../../apps/testing/check/observe.ts';
import { answerOf } from '../../apps/typed/client/outcomes.ts';
import { encodeCalls, OUTCOME, TYPED_COMMAND, TYPED_QUERY } from '../../apps/typed/format/calls.ts';
import type { Machine } from '../../apps/typed/format/definition.ts';
import { TypedMachine } from '../../apps/typed/runtime/machine.ts';
import { encodeValue } from '../../apps/typed/values/index.ts';
import { decodeSettings } from '../../base/machine-settings.ts';
import type { StateMachine } from '../../node/machine/contract.ts';
import { Entry } from '../../node/machine/entry.ts';
import { describeWrong, isResult, textOf } from '../../node/machine/result-writer.ts';
import { MAX_DIGEST_CHARACTERS } from '../../node/machine/runner.ts';
import { importCalls } from './calls-module.ts';

const { invariants = {} } = await importCalls(workerData.callsText);
const load = exactLoader(workerData);
let module = await load();
const isTyped = 'definition' in module;

function brokenIn(state: unknown): string | null {
  for (const [name, holds] of Object.entries(invariants))
    try {
      const said = holds(state);
      if (said !== true && said !== undefined) return `"${name}" returns ${String(said)}`;
    } catch (error) {
      return `"${name}" throws ${textOf(error)}`;
    }
  return null;
}

/** The copy of a typed machine has a command of this name that does nothing, and a query that checks the invariants. */
const OWN = '(scriptorium)';
const ownCall = (kind: number) => encodeCalls(kind, [{ name: OWN, key: '', input: encodeValue(undefined) }]);

function create(): StateMachine {
  const { definition } = module as Partial<Machine>;
  if (definition === undefined) return module();
  const commands = { ...definition.commands, [OWN]: { schema: null, run() {} } };
  const queries = { [OWN]: { schema: null, run: brokenIn } };
  return new TypedMachine({ ...definition, commands, queries }, decodeSettings(workerData.bundle.settings));
}

let machine = create();

/** A `command` of null is the empty one. */
function apply(entry: Pick<Entry, 'index' | 'term' | 'timestampMillis'> & { command: Uint8Array | null }) {
  const command = entry.command ?? ownCall(TYPED_COMMAND.calls);
  const context = new Entry(entry.index, entry.term, entry.timestampMillis);
  const seen = { index: entry.index, micros: 0, isOverloaded: false, isWorded: false };
  const { outcome, answer } = observe(isTyped, () => {
    const start = performance.now();
    const result = entry.command || isTyped ? machine.apply(command, context) : undefined;
    seen.micros = 1000 * (performance.now() - start);
    if (result === undefined) return;
    if (!isResult(result)) throw new Error(`the state machine returned ${describeWrong(result)}`);
    seen.isOverloaded = isTyped && result[0] === OUTCOME.overloaded;
    seen.isWorded = Buffer.compare(machine.comparable?.(result, command) ?? result, result) !== 0;
    return result;
  });
  const digest = machine.digest && String(machine.digest()).slice(0, MAX_DIGEST_CHARACTERS);
  return { ...outcome, ...seen, answer: hash('sha1', answer), digest };
}

/** With `pieces` it first starts again as a worker does: from that snapshot or its own, with a new instance of its module. */
async function run(task: { pieces?: Uint8Array[] | 'own'; entries?: Parameters<typeof apply>[0][]; checks?: boolean }) {
  if (task.pieces !== undefined) {
    const pieces = task.pieces === 'own' ? Array.from(machine.snapshot!(), (it) => new Uint8Array(it)) : task.pieces;
    module = await load();
    machine = create();
    machine.restore?.(pieces.values());
  }
  const applied = task.entries?.map(apply) ?? [];
  machine.report?.(); // or it would collect its changes for ever
  const check = () => (isTyped ? answerOf(OWN, machine.read(ownCall(TYPED_QUERY.query))) : brokenIn(machine));
  const start = performance.now();
  return { applied, broken: task.checks ? check() : null, millis: performance.now() - start };
}

export type Run = typeof run;

parentPort?.postMessage(describe(module));
parentPort?.on('message', async (task) => parentPort?.postMessage(await run(task)));
