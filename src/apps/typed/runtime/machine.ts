/**
 * Adapts a typed state machine to the `StateMachine` interface, which knows only bytes. It passes commands and queries of
 * the lower kinds on to its named logs.
 */
import { Entry, type EntryContext, type RestoreMark, type StateMachine, textOf } from '../../../service.ts';
import { namedLogsOf } from '../../logs/state/machine.ts';
import {
  ALL_PASSED,
  type CallOutcome,
  decodeCalls,
  encodeOutcomes,
  FIRST_TYPED_KIND,
  OUTCOME,
  TYPED_COMMAND,
  TYPED_QUERY,
} from '../format/calls.ts';
import type { CheckedDefinition } from '../format/definition.ts';
import { decodeValue, encodeValue } from '../values/index.ts';
import { guardAmbient, replace, within } from './ambient.ts';
import { Commands } from './commands.ts';
import { Parts } from './parts.ts';
import { answerQuery, checkCalls, checkFields, checkTimers, describe } from './queries.ts';

const REMEDY = 'call it with machineClient or `scriptorium call`';

export class TypedMachine implements StateMachine {
  readonly requiredServices = ['logs', 'queries', 'timers'];
  readonly #definition: CheckedDefinition;
  readonly #parts: Parts;
  readonly #commands: Commands;
  readonly #logs: StateMachine;
  /** Since `report`. No part of the state. */
  #hasApplied = false;

  constructor(definition: CheckedDefinition) {
    guardAmbient();
    allowCloningDrafts();
    this.#definition = definition;
    this.#parts = new Parts(definition);
    this.#commands = new Commands(definition, this.#parts);
    this.#logs = namedLogsOf(this.#parts.logs);
  }

  apply(command: Uint8Array, context: EntryContext): Uint8Array | undefined {
    const kind = command[0] ?? 0;
    if (kind < FIRST_TYPED_KIND) return ofLogs('command', () => this.#logs.apply(command, context));
    if (kind !== TYPED_COMMAND.calls && kind !== TYPED_COMMAND.fire)
      throw new Error(`a typed state machine has no command of kind ${kind}; ${REMEDY}`);
    const calls = kind === TYPED_COMMAND.calls ? decodeCalls(command) : null;
    this.#hasApplied = true;
    const entry = new Entry(context.index, context.term, context.timestampMillis);
    return within(entry, () => {
      if (!this.#parts.logs.isHeld) this.#commands.fireDue(entry);
      if (calls === null) return this.#parts.timers.fired(entry.timestampMillis);
      return encodeOutcomes(this.#commands.call(calls, entry));
    });
  }

  packOpened(pack: number, entry: EntryContext): void {
    this.#parts.logs.packOpened(pack, entry);
  }

  /** The named logs keep the hold, also for the timers, so that one release ends it for both. */
  clusterRestored(mark: RestoreMark, entry: EntryContext): void {
    this.#parts.logs.clusterRestored(mark, entry);
  }

  skipped(entry: EntryContext): void {
    this.#hasApplied = true;
    if (!this.#parts.logs.isHeld) this.#commands.skipped(entry);
  }

  read(query: Uint8Array): Uint8Array {
    if ((query[0] ?? 0) < FIRST_TYPED_KIND) return ofLogs('query', () => this.#logs.read(query));
    const outcomes = within('a query', () => this.#answer(query));
    const hasPassed = query[0] === TYPED_QUERY.check && outcomes.every(({ status }) => status === OUTCOME.returned);
    return hasPassed ? ALL_PASSED : encodeOutcomes(outcomes);
  }

  snapshot(): Iterable<Uint8Array> {
    return this.#parts.snapshot();
  }

  restore(pieces: Iterable<Uint8Array>): void {
    this.#parts.restore(pieces);
    this.#hasApplied = true;
  }

  digest(): string {
    return this.#parts.digest();
  }

  report(): Record<string, unknown> {
    const { logs, timers } = this.#parts;
    const changed = logs.takeChanged() ?? (this.#hasApplied ? '' : null);
    this.#hasApplied = false;
    const figures = logs.isHeld ? { ...timers.figures, nextMillis: null } : timers.figures;
    const unresolved = this.#commands.unresolvedTimers;
    return {
      logs: logs.reportOf(changed),
      queries: changed !== null,
      timers: unresolved === 0 ? figures : { ...figures, unresolved },
    };
  }

  #answer(query: Uint8Array): CallOutcome[] {
    switch (query[0]) {
      case TYPED_QUERY.query: {
        const [call, ...others] = decodeCalls(query);
        if (call === undefined || others.length > 0) throw new Error('a query has one call');
        return [answerQuery(this.#definition, this.#parts, call)];
      }
      case TYPED_QUERY.check:
        return checkCalls(this.#definition, this.#parts, decodeCalls(query));
      case TYPED_QUERY.fit:
        checkTimers(this.#definition, this.#parts);
        checkFields(this.#definition, this.#parts);
        return [];
      case TYPED_QUERY.describe:
        return [describe(this.#definition)];
      default:
        throw new Error(`a typed state machine has no query of kind ${query[0]}; ${REMEDY}`);
    }
  }
}

/** Named logs throw only for bytes that are not theirs. Most likely these were meant for another kind of machine. */
function ofLogs<Result>(what: string, run: () => Result): Result {
  try {
    return run();
  } catch (error) {
    throw new Error(`this is no ${what} of a typed state machine (${textOf(error)}); ${REMEDY}`);
  }
}

let isInstalled = false;

/** The native `structuredClone` refuses proxies. Inside a machine, it is to copy parts of the state like any other data. */
function allowCloningDrafts(): void {
  if (isInstalled) return;
  isInstalled = true;
  replace(globalThis, 'structuredClone', (self, given, original) => {
    try {
      return original.apply(self, given);
    } catch (error) {
      if ((error as Error | undefined)?.name !== 'DataCloneError') throw error;
      return decodeValue(encodeValue(given[0], 'structuredClone: value'));
    }
  });
}
