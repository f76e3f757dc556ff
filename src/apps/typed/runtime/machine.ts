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
 * - code-history.ts and dropped-fields.ts keep a call from running under rules that would misunderstand it.
 * - migrations.ts and roll-back-state.ts convert the state when code with another `version` takes over.
 * - probes.ts, definition-summary.ts and field-inventory.ts check new code in the dry run of a deploy.
 * - define-machine.ts, settings.ts, origin.ts, bundle.ts and determinism.ts define, configure and load a machine.
 *
 * Nearby folders:
 * - ../values stores the user's state, and ../timers stores the timers.
 * - ../keys stores the idempotency keys.
 * - ../deliveries brings the events of other machines as commands.
 * - ../rollback keeps the states from before migrations.
 * - ../guards keeps the user's code deterministic, for example by hiding the host's clock and time zone.
 * - ../server has the services that run in the worker's main thread.
 * - ../client has the client.
 * - ../telemetry records log lines, metrics and trace contexts.
 * - ../format has the encodings that all these folders share.
 */

import type { Bound } from '../../../base/alarms/bounds.ts';
import type { MachineSettings } from '../../../base/machine-settings.ts';
import type { RestoreMark } from '../../../core/types.ts';
import type { BuiltInEntryContext, BuiltInStateMachine } from '../../../node/machine/built-in-contract.ts';
import type { CodeChange, EntryContext } from '../../../node/machine/contract.ts';
import { Entry } from '../../../node/machine/entry.ts';
import { rethrowFailedAllocation } from '../../../node/machine/failed-allocation.ts';
import type { FrozenState } from '../../../node/machine/frozen-state.ts';
import { textOf } from '../../../node/machine/result-writer.ts';
import { DELIVERIES_LOG } from '../../logs/format/names.ts';
import { QUERY } from '../../logs/format/queries.ts';
import { decodeTracesQuery, TRACES } from '../../logs/format/traces.ts';
import { namedLogsOf } from '../../logs/state/machine.ts';
import { PLACE, PLACEMENT_COMMAND, type PlacementReport } from '../../placement/format.ts';
import { deliver, passSkippedEntry, skipDelivery } from '../deliveries/apply.ts';
import { decodeDelivery, isDelivery, SKIP_DELIVERY } from '../deliveries/format.ts';
import { CallCounts } from '../format/call-counts.ts';
import {
  type Call,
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
import { type Revisions, revisionsOf } from '../format/revisions.ts';
import type { ApprovedPlan } from '../format/rollback.ts';
import { RUNTIME_VERSION, RUNTIME_WITH } from '../format/runtimes.ts';
import type { StateRequest } from '../format/state.ts';
import type { LogLine } from '../format/telemetry.ts';
import { FAILED_QUERY, NUMBERS, RESOLVED } from '../timers/format.ts';
import { decodeValue } from '../values/index.ts';
import { measureTypedBounds } from './bounds.ts';
import { loadedVersion } from './bundle.ts';
import { OTHER_CODE } from './code-history.ts';
import { Commands } from './commands.ts';
import { checkDefinitionSummary, type DefinitionSummary, summarizeDefinition } from './definition-summary.ts';
import { installDeterminismGuards, within, withoutClockOrRandomness } from './determinism.ts';
import { outcomeOf } from './outcomes.ts';
import { openSnapshot, Parts } from './parts.ts';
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
  readonly requiredServices = ['logs', 'queries', 'timers', 'commands', 'rollback', 'expiry', 'telemetry', 'placement'];
  readonly handlerRevisions: Revisions;
  readonly #definition: ConfiguredDefinition;
  readonly #counts: CallCounts;
  #parts!: Parts;
  #commands!: Commands;
  #logs!: BuiltInStateMachine;
  /** Whether the state may have changed since the last call of `report`. This is not replicated. */
  #hasApplied = false;
  /** Whether the state was restored since the last call of `report`. The named logs themselves do not report that. */
  #wasRestored = false;

  constructor(checked: CheckedDefinition, given: unknown) {
    installDeterminismGuards();
    const settings = withoutClockOrRandomness(
      'the schema of the settings',
      () => checkSettings(checked, given),
      SETTINGS,
    );
    const definition = configured(checked, settings);
    this.name = definition.name;
    this.handlerRevisions = revisionsOf(definition);
    this.#definition = definition;
    this.#counts = new CallCounts(definition);
    this.#begin(loadedVersion());
  }

  /**
   * Passes every line of `context.log` to `listener`, when its entry has been applied. Without a listener, only the
   * worker that has appended an entry gets its lines. This is for tests that run the machine without a worker.
   */
  collectLogLines(listener: (line: LogLine) => void): void {
    this.#parts.recorder.onLine = listener;
  }

  apply(command: Uint8Array, context: BuiltInEntryContext): Uint8Array | undefined {
    const kind = command[0] ?? 0;
    if (kind < FIRST_TYPED_KIND) return runInNamedLogs('command', () => this.#logs.apply(command, context));
    if (kind === TYPED_COMMAND.expire) {
      this.#parts.keys.expire(context.timestampMillis);
      return void this.#parts.kept.expire(context.timestampMillis, this.#parts.logs.isHeld);
    }
    if (kind === TYPED_COMMAND.retryTimers || kind === TYPED_COMMAND.dropTimers) {
      const dueMillis = kind === TYPED_COMMAND.retryTimers ? context.timestampMillis : null;
      return RESOLVED.encode(this.#parts.timers.resolve(NUMBERS.decode(command.subarray(1)), dueMillis));
    }
    if (this.#parts.runtime >= RUNTIME_WITH.placement) {
      if (kind === PLACEMENT_COMMAND.place) return void this.#parts.place(PLACE.decode(command));
      if (kind === PLACEMENT_COMMAND.evictKeys) return void this.#parts.keys.evictLingering();
    }
    if (kind === TYPED_COMMAND.skipDelivery)
      return skipDelivery(this.#parts.logs, SKIP_DELIVERY.decode(command), context);
    const delivery = isDelivery(command, this.#parts.runtime) ? decodeDelivery(command) : null;
    if (kind !== TYPED_COMMAND.calls && kind !== TYPED_COMMAND.fire && delivery === null)
      throw new Error(`a typed state machine has no command of kind ${kind}; ${REMEDY}`);
    const calls = kind === TYPED_COMMAND.calls ? decodeCalls(command) : null;
    this.#hasApplied = true;
    const { recorder } = this.#parts;
    const isReported = context.isReported === true || recorder.onLine !== null;
    const entry = new Entry(context.index, context.term, context.timestampMillis, undefined, isReported);
    recorder.beginEntry(entry.index, entry.timestampMillis, isReported);
    const result = within(entry, () => {
      if (!this.#parts.logs.isHeld) this.#commands.fireDue(entry);
      if (delivery !== null) return deliver(this.#parts.logs, delivery, entry, (call) => this.#call([call], entry)[0]!);
      if (calls === null) return this.#parts.timers.fired(entry.timestampMillis);
      return encodeOutcomes(this.#call(calls, entry));
    });
    recorder.endEntry();
    return result;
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

  codeLogged(hash: string): void {
    this.#parts.codes.add(hash);
  }

  skipped(entry: EntryContext, command?: Uint8Array): void {
    this.#hasApplied = true;
    if (!this.#parts.logs.isHeld) this.#parts.timers.skipped(entry.timestampMillis);
    if (command !== undefined && isDelivery(command, this.#parts.runtime))
      passSkippedEntry(this.#parts.logs, command, entry);
  }

  read(query: Uint8Array): Uint8Array {
    if (query[0] === QUERY.traces)
      return TRACES.encode(decodeTracesQuery(query).map((record) => this.#parts.traces.traceparentOf(record)));
    if ((query[0] ?? 0) < FIRST_TYPED_KIND) return runInNamedLogs('query', () => this.#logs.read(query));
    if (query[0] === TYPED_QUERY.failedTimers) return this.#parts.timers.failedPage(FAILED_QUERY.decode(query));
    return encodeOutcomes(within('a query', () => this.#answer(query)));
  }

  snapshot(): Iterable<Uint8Array> {
    return this.#parts.snapshot();
  }

  freeze(): FrozenState {
    return this.#parts.freeze();
  }

  restore(pieces: Iterable<Uint8Array>, change?: CodeChange): void {
    const snapshot = openSnapshot(pieces);
    if (snapshot.runtime > this.#parts.runtime) this.#raiseRuntime(snapshot.runtime);
    this.#parts.restore(snapshot, change);
    this.#wasRestored = true;
  }

  comparable(result: Uint8Array, command: Uint8Array): Uint8Array {
    const hasOutcomes = command[0] === TYPED_COMMAND.calls || isDelivery(command, RUNTIME_VERSION);
    return hasOutcomes ? withoutMessages(result) : result;
  }

  digest(): string {
    return this.#parts.digest();
  }

  /** A service whose part of the state has never been used gets undefined, and so stays dormant. */
  report(): Record<string, unknown> {
    const { kept, keys, logs, timers } = this.#parts;
    // Calls that emit no event are no news for the named logs, whose service then has nothing to do.
    const changed = logs.takeChanged() ?? (this.#wasRestored ? '' : null);
    const hasChanged = this.#hasApplied || changed !== null;
    this.#hasApplied = false;
    this.#wasRestored = false;
    const stats = logs.isHeld ? { ...timers.stats, nextMillis: null } : timers.stats;
    return {
      commands: this.#counts.report,
      deliveries: logs.at(DELIVERIES_LOG).cursors.size > 0,
      expiry: earlierOf(keys.nextMillis, kept.nextExpiryMillis(logs.isHeld)) ?? undefined,
      logs: logs.isUnused ? undefined : logs.reportOf(changed),
      placement: this.#placementReport(),
      queries: hasChanged,
      rollback: kept.isEmpty ? undefined : kept.kept,
      telemetry: this.#parts.recorder.takeReport(),
      timers: timers.isUnused ? undefined : timers.mustWait ? { ...stats, mustWait: true } : stats,
    };
  }

  measureBounds(nowMillis: number): readonly Bound[] {
    const { keys, logs } = this.#parts;
    return [...keys.measureBounds(), ...measureTypedBounds(this.#parts), ...logs.measureBounds(nowMillis)];
  }

  deferredHeapBytes(): number {
    return this.#parts.store.deferredHeapBytes();
  }

  /** Returns a copy of the user's state, for tests. */
  copyState(): unknown {
    return this.#parts.store.copy();
  }

  /** Returns null while nothing in the state depends on the placement. */
  #placementReport(): PlacementReport | null {
    const { runtime, placement, keys, kept, traces, logs } = this.#parts;
    const checksKeys = this.#definition.shardKeys !== null;
    const hasTables = !keys.isEmpty || !kept.isEmpty || !traces.isEmpty || logs.streams.hasProducers;
    if (runtime < RUNTIME_WITH.placement || !(checksKeys || hasTables)) return null;
    return { ...placement, checksKeys, hasLingeringKeys: keys.hasLingering };
  }

  #call(calls: readonly Call[], entry: Entry): CallOutcome[] {
    const outcomes = this.#commands.call(calls, entry);
    this.#counts.add(calls, outcomes);
    this.#parts.recorder.countCalls(calls, outcomes);
    return outcomes;
  }

  /** Creates the initial state for a version of the runtime. */
  #begin(runtime: number): void {
    this.#parts = new Parts(this.#definition, runtime);
    this.#commands = new Commands(this.#definition, this.#parts);
    this.#logs = namedLogsOf(this.#parts.logs);
  }

  /** Begins again with a newer runtime than the bundle names (see bundle.ts). Nothing has been applied yet. */
  #raiseRuntime(runtime: number): void {
    const { codes, recorder } = this.#parts;
    this.#begin(runtime);
    for (const id of codes.ids) this.#parts.codes.add(id);
    this.#parts.recorder.onLine = recorder.onLine;
  }

  #answer(query: Uint8Array): CallOutcome[] {
    switch (query[0]) {
      case TYPED_QUERY.query: {
        const [call, ...others] = decodeCalls(query);
        if (call === undefined || others.length > 0) throw new Error('a query must contain exactly one call');
        if (!this.#parts.codes.admits(call)) return [OTHER_CODE];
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
        return [describe(this.#definition, this.#parts, this.handlerRevisions)];
      default:
        throw new Error(`a typed state machine has no query of kind ${query[0]}; ${REMEDY}`);
    }
  }
}

const earlierOf = (one: number | null, other: number | null): number | null =>
  one === null || other === null ? (one ?? other) : Math.min(one, other);

/**
 * Runs a command or query of the named logs, and rewords any error to say how to call a typed state machine. The named
 * logs throw only if they cannot decode the bytes. Such bytes were most likely meant for another kind of state machine.
 */
function runInNamedLogs<Result>(what: string, run: () => Result): Result {
  try {
    return run();
  } catch (error) {
    rethrowFailedAllocation(error);
    throw new Error(`this is no ${what} of a typed state machine (${textOf(error)}); ${REMEDY}`);
  }
}
