/**
 * The runtime of a typed state machine, which is a state machine made by `defineMachine`.
 *
 * A worker knows only the byte-level `StateMachine` interface. `TypedMachine` implements that interface on top of the
 * user's definition, and runs in the worker's state machine thread. It decodes each command or query (format/calls.ts),
 * runs the user's handlers, and encodes their outcomes.
 *
 * Every typed machine also contains named logs for its events. The first byte of a command or query is its kind. If the
 * kind is below `FIRST_TYPED_KIND`, the command or query is passed on to the named logs.
 *
 * The other files of this folder:
 * - parts.ts holds all replicated state, and writes and restores snapshots.
 * - commands.ts and queries.ts run handlers, with the help of outcomes.ts, events.ts and keys.ts (idempotency keys).
 * - migrations.ts and roll-back-state.ts convert the state when code with another `version` takes over.
 * - probes.ts, definition-summary.ts and field-inventory.ts check new code in the dry run of a deploy.
 * - define-machine.ts, settings.ts, origin.ts, bundle.ts and determinism.ts define, configure and load a machine.
 *
 * Nearby folders:
 * - ../values stores the user's state, and ../timers stores the timers.
 * - ../rollback keeps the states from before migrations.
 * - ../guards keeps the user's code deterministic, for example by hiding the host's clock and time zone.
 * - ../server has the services that run in the worker's main thread.
 * - ../client has the client.
 * - ../format has the encodings that all these folders share.
 */

import type { MachineSettings } from '../../../base/machine-settings.ts';
import type { RestoreMark } from '../../../core/types.ts';
import type { BuiltInStateMachine } from '../../../node/machine/built-in-contract.ts';
import type { CodeChange, EntryContext } from '../../../node/machine/contract.ts';
import { Entry } from '../../../node/machine/entry.ts';
import { textOf } from '../../../node/machine/result-writer.ts';
import { namedLogsOf } from '../../logs/state/machine.ts';
import { CallCounts } from '../format/call-counts.ts';
import {
  type CallOutcome,
  decodeCalls,
  encodeOutcomes,
  FIRST_TYPED_KIND,
  OUTCOME,
  TYPED_COMMAND,
  TYPED_QUERY,
  withoutMessages,
} from '../format/calls.ts';
import type { CheckedDefinition } from '../format/definition.ts';
import type { Probe } from '../format/probes.ts';
import type { ApprovedPlan } from '../format/rollback.ts';
import type { StateRequest } from '../format/state.ts';
import { FAILED_QUERY, NUMBERS, RESOLVED } from '../timers/format.ts';
import { decodeValue } from '../values/index.ts';
import { Commands } from './commands.ts';
import { checkDefinitionSummary, type DefinitionSummary, summarizeDefinition } from './definition-summary.ts';
import { installDeterminismGuards, within, withoutClockOrRandomness } from './determinism.ts';
import { outcomeOf } from './outcomes.ts';
import { Parts } from './parts.ts';
import { answerProbe, timerProbes } from './probes.ts';
import { answerQuery, checkTimers, describe } from './queries.ts';
import { checkApprovedPlan, checkNothingUndone, describeKept } from './roll-back-state.ts';
import { type ConfiguredDefinition, checkSettings, configured } from './settings.ts';
import { statePage } from './state-pages.ts';

const REMEDY = 'call it with machineClient or `scriptorium call`';
const SETTINGS = {
  isSame: (one: MachineSettings, other: MachineSettings) => JSON.stringify(one) === JSON.stringify(other),
  isLogged: true,
};

export class TypedMachine implements BuiltInStateMachine {
  readonly name: string;
  readonly requiredServices = ['logs', 'queries', 'timers', 'commands', 'rollback'];
  readonly #definition: ConfiguredDefinition;
  readonly #parts: Parts;
  readonly #commands: Commands;
  readonly #counts: CallCounts;
  readonly #logs: BuiltInStateMachine;
  /** Whether the state may have changed since the last call of `report`. This is not replicated. */
  #hasApplied = false;

  constructor(checked: CheckedDefinition, given: unknown) {
    installDeterminismGuards();
    const settings = withoutClockOrRandomness(
      'the schema of the settings',
      () => checkSettings(checked, given),
      SETTINGS,
    );
    const definition = configured(checked, settings);
    this.name = definition.name;
    this.#definition = definition;
    this.#parts = new Parts(definition);
    this.#commands = new Commands(definition, this.#parts);
    this.#counts = new CallCounts(definition);
    this.#logs = namedLogsOf(this.#parts.logs);
  }

  apply(command: Uint8Array, context: EntryContext): Uint8Array | undefined {
    const kind = command[0] ?? 0;
    if (kind < FIRST_TYPED_KIND) return runInNamedLogs('command', () => this.#logs.apply(command, context));
    if (kind === TYPED_COMMAND.expire)
      return void this.#parts.kept.expire(context.timestampMillis, this.#parts.logs.isHeld);
    if (kind === TYPED_COMMAND.retryTimers || kind === TYPED_COMMAND.dropTimers) {
      const dueMillis = kind === TYPED_COMMAND.retryTimers ? context.timestampMillis : null;
      return RESOLVED.encode(this.#parts.timers.resolve(NUMBERS.decode(command.subarray(1)), dueMillis));
    }
    if (kind !== TYPED_COMMAND.calls && kind !== TYPED_COMMAND.fire)
      throw new Error(`a typed state machine has no command of kind ${kind}; ${REMEDY}`);
    const calls = kind === TYPED_COMMAND.calls ? decodeCalls(command) : null;
    this.#hasApplied = true;
    const entry = new Entry(context.index, context.term, context.timestampMillis);
    return within(entry, () => {
      if (!this.#parts.logs.isHeld) this.#commands.fireDue(entry);
      if (calls === null) return this.#parts.timers.fired(entry.timestampMillis);
      const outcomes = this.#commands.call(calls, entry);
      this.#counts.add(calls, outcomes);
      return encodeOutcomes(outcomes);
    });
  }

  /**
   * Called when a new data blob is opened for out-of-line values. "Pack" is the former word for a data blob. The method
   * cannot be renamed, because bundles in existing logs and archives use this name (see built-in-contract.ts).
   */
  packOpened(dataBlob: number, entry: EntryContext): void {
    this.#parts.logs.dataBlobOpened(dataBlob, entry);
  }

  /**
   * Called when the cluster has been restored from an archive or a backup. If the restore puts the cluster on hold, the
   * named logs set `isHeld`. That flag applies to the whole machine, including its timers.
   */
  clusterRestored(mark: RestoreMark, entry: EntryContext): void {
    this.#parts.logs.clusterRestored(mark, entry);
  }

  skipped(entry: EntryContext): void {
    this.#hasApplied = true;
    if (!this.#parts.logs.isHeld) this.#parts.timers.skipped(entry.timestampMillis);
  }

  read(query: Uint8Array): Uint8Array {
    if ((query[0] ?? 0) < FIRST_TYPED_KIND) return runInNamedLogs('query', () => this.#logs.read(query));
    if (query[0] === TYPED_QUERY.failedTimers) return this.#parts.timers.failedPage(FAILED_QUERY.decode(query));
    return encodeOutcomes(within('a query', () => this.#answer(query)));
  }

  snapshot(): Iterable<Uint8Array> {
    return this.#parts.snapshot();
  }

  restore(pieces: Iterable<Uint8Array>, change?: CodeChange): void {
    this.#parts.restore(pieces, change);
    this.#hasApplied = true;
  }

  comparable(result: Uint8Array, command: Uint8Array): Uint8Array {
    return command[0] === TYPED_COMMAND.calls ? withoutMessages(result) : result;
  }

  digest(): string {
    return this.#parts.digest();
  }

  report(): Record<string, unknown> {
    const { logs, timers } = this.#parts;
    const changed = logs.takeChanged() ?? (this.#hasApplied ? '' : null);
    this.#hasApplied = false;
    const stats = logs.isHeld ? { ...timers.stats, nextMillis: null } : timers.stats;
    return {
      commands: this.#counts.report,
      logs: logs.reportOf(changed),
      queries: changed !== null,
      rollback: this.#parts.kept.stats(logs.isHeld),
      timers: timers.mustWait ? { ...stats, mustWait: true } : stats,
    };
  }

  #answer(query: Uint8Array): CallOutcome[] {
    switch (query[0]) {
      case TYPED_QUERY.query: {
        const [call, ...others] = decodeCalls(query);
        if (call === undefined || others.length > 0) throw new Error('a query must contain exactly one call');
        return [answerQuery(this.#definition, this.#parts, call)];
      }
      case TYPED_QUERY.rollback:
        return [describeKept(this.#definition, this.#parts.kept)];
      case TYPED_QUERY.approvedPlan:
        checkApprovedPlan(this.#parts.kept, decodeValue(query.subarray(1)) as ApprovedPlan);
        this.#parts.events.checkLogs();
        if (this.#parts.misfit !== null) throw new Error(this.#parts.misfit);
        return [];
      case TYPED_QUERY.fit:
        checkNothingUndone(this.#parts.kept);
        this.#parts.events.checkLogs();
        checkTimers(this.#definition, this.#parts);
        if (this.#parts.misfit !== null) throw new Error(this.#parts.misfit);
        return [];
      case TYPED_QUERY.probe:
        return [answerProbe(this.#definition, this.#parts, decodeValue(query.subarray(1)) as Probe)];
      case TYPED_QUERY.timerProbes:
        return [timerProbes(this.#parts)];
      case TYPED_QUERY.definitionSummary:
        return [outcomeOf(OUTCOME.returned, summarizeDefinition(this.#definition, this.#parts))];
      case TYPED_QUERY.checkDefinitionSummary:
        checkDefinitionSummary(this.#definition, this.#parts, decodeValue(query.subarray(1)) as DefinitionSummary);
        return [];
      case TYPED_QUERY.state:
        return [statePage(this.#definition, this.#parts, decodeValue(query.subarray(1)) as StateRequest)];
      case TYPED_QUERY.describe:
        return [describe(this.#definition)];
      default:
        throw new Error(`a typed state machine has no query of kind ${query[0]}; ${REMEDY}`);
    }
  }
}

/**
 * Runs a command or query of the named logs, and rewords any error to say how to call a typed state machine. The named
 * logs throw only if they cannot decode the bytes. Such bytes were most likely meant for another kind of state machine.
 */
function runInNamedLogs<Result>(what: string, run: () => Result): Result {
  try {
    return run();
  } catch (error) {
    throw new Error(`this is no ${what} of a typed state machine (${textOf(error)}); ${REMEDY}`);
  }
}
