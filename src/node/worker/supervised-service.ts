/**
 * Runs one service, and shields the worker from its bugs. A service is a set of callbacks ("hooks") that a factory
 * function creates. If a hook throws, hangs or returns an invalid result, an alarm is raised, the worker continues, and
 * every query still gets an answer or an error.
 *
 * A service learns about the state through reports. After applying entries, the state machine computes a value for the
 * service: the report. The service receives it in its hook `applied`.
 *
 * After some failures, the service may have missed a change of the state, so its answers can no longer be trusted. That
 * instance of the service is then stopped, and the factory creates a new instance a second later.
 */

import { types } from 'node:util';
import { type AlarmKind, type Alarms, shown } from '../../base/alarms/alarms.ts';
import type { Bound } from '../../base/alarms/bounds.ts';
import { FAILED_READ, FAILED_SERVICE, FAILING_JOB, HELD_WRITES, RECURRING_MILLIS } from '../../base/alarms/kinds.ts';
import type { Clock } from '../../base/clock.ts';
import { type ErrorCode, isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { checkArgument, type Rule } from '../../base/options.ts';
import { WakeTimer } from '../../base/wake-timer.ts';
import type { Index } from '../../core/types.ts';
import { BOUNDS, METRICS, OWN_STATUS } from '../../net/status/service-checks.ts';
import type { ServiceMetric, ServiceStatus } from '../../net/status/services.ts';
import { MAX_RESULTS_BYTES } from '../../wire/client-protocol.ts';
import type { DataBlobCatalog } from '../../wire/data-blob.ts';
import type { BuiltInContext, BuiltInService, BuiltInServiceFactory, Demand, LazyService } from './built-in-service.ts';
import type { Caller } from './service.ts';

const RESTART_MILLIS = 1000;
const RETRY_MILLIS = 250;
/**
 * With `wakeAt`, a service asks to be woken at a time on the log's clock. That clock follows the scribes' clocks, which
 * may jump. So the timer sleeps at most this long, and then checks the time again.
 */
const MAX_SLEEP_MILLIS = 10_000;
/**
 * A call of the hook `wake` or `liveDataBlobs` counts as hanging after this time. A call of `read` counts as hanging
 * this long after the query's deadline.
 */
const HANG_MILLIS = 30_000;
/** An alarm is raised when the hook `admit` has been refusing commands for this long. */
const HELD_MILLIS = 10_000;
const STOP_MILLIS = 5000;
const MAX_STATUS_BYTES = 64 * 1024;
/** Errors that show that the service made an invalid call. Other errors, such as a lost quorum, are not its fault. */
const CALLERS_FAULTS: readonly ErrorCode[] = ['BAD_OPTION', 'BAD_FRAME', 'COMMAND_FAILED', 'TOO_LARGE'];
/** Errors that mean that stored data could not be read. */
const READ_FAULTS: readonly ErrorCode[] = ['CORRUPT', 'IO_ERROR', 'STORE_FAILED'];

export interface Supervision {
  readonly clock: Clock;
  /** The clock for `wakeAt`. Its timers may fire early. */
  readonly wakeClock: Clock;
  readonly alarms: Alarms;
  contextOf(signal: AbortSignal, name: string): Omit<BuiltInContext, 'wakeAt'>;
  /**
   * Asks the state machine for a report, which is the value that `StateMachine.report` returns for a service. Soon
   * afterwards, `applied` or `missedReport` is called.
   */
  requestReport(): void;
  /** Called when a dormant service is needed from now on. */
  needed(): void;
}

interface Instance {
  readonly worker: BuiltInContext;
  readonly ending: AbortController;
  readonly waker: Waker;
  hooks: BuiltInService;
}

interface OpenRead {
  readonly hangsAt: number;
  reject(error: unknown): void;
}

const loaded = new WeakMap<LazyService, BuiltInServiceFactory>();

const load = async (service: LazyService): Promise<void> => void loaded.set(service, await service.load());

/** Loads a service's code in advance, unless it starts on demand. Otherwise queries would be refused while it loads. */
export async function preload(service: BuiltInServiceFactory | LazyService): Promise<void> {
  if (typeof service !== 'function' && service.onDemand === undefined) await load(service);
}

export class SupervisedService {
  readonly name: string;
  /** Whether the state machine lists this service among those that it requires. */
  isRequired = false;
  readonly #source: BuiltInServiceFactory | LazyService;
  readonly #demand: Demand | undefined;
  #isDormant: boolean;
  /** The calls of `need` that wait for the first instance. */
  readonly #untilStarted: (() => void)[] = [];
  readonly #parts: Supervision;
  readonly #reads = new Set<OpenRead>();
  readonly #readTimer: WakeTimer;
  /** The running instance; null while the service is loading, is stopped, or waits to restart after a failure. */
  #instance: Instance | null = null;
  /** The hooks of the most recent instance, even if it has ended; null if there never was one. */
  #lastHooks: BuiltInService | null = null;
  /** The state machine's latest report for this service; null if there is none, or it is out of date. */
  #report: { readonly value: unknown } | null = null;
  /** True while `start` waits for a report before it creates an instance. */
  #awaitsReport = false;
  /** Why and since when `admit` has been refusing commands; null if its last call admitted them. */
  #refusal: { readonly why: string; readonly since: number } | null = null;
  /** Describes the failure that took the service down; null if the service is not down because of a failure. */
  #fault: string | null = null;
  #cancelRestart: (() => void) | null = null;
  #isStopped = false;

  constructor(name: string, source: BuiltInServiceFactory | LazyService, parts: Supervision) {
    this.name = name;
    this.#source = source;
    this.#demand = typeof source === 'function' ? undefined : source.onDemand;
    this.#isDormant = this.#demand !== undefined;
    this.#parts = parts;
    this.#readTimer = new WakeTimer(parts.clock, () => this.#endHangingReads());
  }

  /** Null while the service is down. */
  get hooks(): BuiltInService | null {
    return this.#instance?.hooks ?? null;
  }

  /** The error for calls that need the service while it is down. Clients retry on its error code, NO_LEADER. */
  get unavailable(): ScriptoriumError {
    const why = this.#fault === null ? 'is starting or stopping' : `has failed (${this.#fault})`;
    return new ScriptoriumError('NO_LEADER', `the service ${this.name} of this worker ${why}; retry`);
  }

  /** True until something needs a service that starts on demand (`LazyService.onDemand`). */
  get isDormant(): boolean {
    return this.#isDormant;
  }

  /** Whether the service had this hook when it last ran. For a service that has never run, whether it may have it. */
  mayHave(hook: keyof BuiltInService): boolean {
    if (this.#lastHooks !== null) return this.#lastHooks[hook] !== undefined;
    if (this.#demand === undefined) return this.isRequired;
    return this.#demand.storesDataBlobs === true && (hook === 'liveDataBlobs' || hook === 'outOfLineValues');
  }

  /** Whether the query must wait for `need`. */
  mustStartFor(query: Uint8Array): boolean {
    return this.#isYetToStart && this.#demand?.takes?.(query) === true;
  }

  /** Starts the service if it is dormant. Resolves when it runs, has failed, or was stopped. */
  need(): Promise<void> {
    if (this.#isDormant) {
      this.#isDormant = false;
      this.start();
      this.#parts.needed();
    }
    return this.#isYetToStart ? new Promise((resolve) => this.#untilStarted.push(resolve)) : Promise.resolve();
  }

  get #isYetToStart(): boolean {
    return this.#demand !== undefined && this.#lastHooks === null && this.#fault === null && !this.#isStopped;
  }

  #endWaits(): void {
    for (const resolve of this.#untilStarted.splice(0)) resolve();
  }

  start(): void {
    if (this.#isStopped || this.#instance !== null) return;
    // A required service waits for the state machine's first report. Otherwise it would answer as if the state were
    // empty.
    this.#awaitsReport = this.isRequired && this.#report === null;
    if (this.#awaitsReport) {
      this.#parts.requestReport();
      return;
    }
    if (this.#isDormant) return;
    const source = this.#source;
    const factory = typeof source === 'function' ? source : loaded.get(source);
    if (factory !== undefined) this.#make(factory);
    else
      load(source as LazyService).then(
        () => this.start(),
        (error: unknown) => this.#restart('loading', error),
      );
  }

  applied(report: unknown): void {
    this.#report = { value: report };
    if (this.#isDormant && report !== undefined) void this.need();
    else if (this.#awaitsReport) this.start();
    else this.notify('applied', (hooks) => hooks.applied?.(report));
  }

  /** Restarts the service because the state machine failed to report. The old report is dropped as out of date. */
  missedReport(why: string): void {
    this.#report = null;
    this.#awaitsReport = false;
    // The missed report may have been the first one for a dormant service. Only a start also ends the fault.
    if (this.#isDormant) {
      this.#isDormant = false;
      this.#parts.needed();
    }
    this.#restart("the state machine's report", why);
  }

  changed(): void {
    this.notify('changed', (hooks) => hooks.changed?.());
    this.#instance?.waker.arm();
    if (this.#instance?.worker.isLeader() === false) this.#parts.alarms.clear(FAILING_JOB, this.name);
  }

  /** Calls a hook for an event that the service must not miss. If the hook throws or rejects, restarts the service. */
  notify(hook: string, call: (hooks: BuiltInService) => unknown): void {
    const instance = this.#instance;
    if (instance === null) return;
    try {
      const result = call(instance.hooks);
      if (result instanceof Promise) result.catch((error) => instance === this.#instance && this.#restart(hook, error));
    } catch (error) {
      this.#restart(hook, error);
    }
  }

  admit(bytes: number): string | null {
    try {
      const why = atOnce(this.hooks?.admit?.(bytes)) ?? null;
      if (why !== null && typeof why !== 'string') throw new TypeError('the hook must return a string or null');
      this.#refusal = why === null ? null : { why, since: this.#refusal?.since ?? this.#parts.clock.now() };
      return why;
    } catch (error) {
      this.#restart('admit', error);
      return null;
    }
  }

  /**
   * Offers a query to the service. Returns null if the query is not for this service.
   *
   * While a service with a `read` hook is down, every query is rejected, because only that hook can tell which queries
   * are for the service. Returning null could send one of them to the state machine, which might answer it wrongly.
   * For a service that starts on demand, `Demand.takes` tells.
   */
  read(query: Uint8Array, caller: Caller): Promise<Uint8Array> | null {
    const { hooks } = this;
    if (hooks === null) {
      const mayTake = this.#demand === undefined ? this.mayHave('read') : this.#demand.takes?.(query) === true;
      return mayTake ? Promise.reject(this.unavailable) : null;
    }
    try {
      const answer = hooks.read?.(query, caller) ?? null;
      return answer === null ? null : this.#watched(Promise.resolve(answer), caller);
    } catch (error) {
      return Promise.reject(this.#readFailure(error));
    }
  }

  liveDataBlobs(index: Index): Promise<DataBlobCatalog | undefined> {
    return this.#within(HANG_MILLIS, () => this.hooks?.liveDataBlobs?.(index)).catch((error: unknown) => {
      if (isOwnFault(error)) this.#noteFault('liveDataBlobs', error);
      throw error;
    });
  }

  /**
   * Lets the service update its own alarms, and updates the alarms about hanging or refusing hooks. `isHolding` says
   * whether the worker is currently making commands wait.
   */
  checkAlarms(isHolding: boolean): void {
    if (this.#isStopped) return;
    const { alarms, clock } = this.#parts;
    try {
      atOnce(this.hooks?.checkAlarms?.());
    } catch (error) {
      this.#noteFault('checkAlarms', error);
    }
    if (this.#instance?.waker.isHanging === true) this.#noteFault('wake', 'it did not finish in time');
    const refusal = this.#refusal;
    const isHeld = isHolding && refusal !== null && clock.now() - refusal.since >= HELD_MILLIS;
    const message = isHeld ? `the service ${this.name} is holding back all commands` : null;
    alarms.update(HELD_WRITES, message, { key: this.name, cause: refusal?.why });
  }

  status(): ServiceStatus | undefined {
    const stats = this.#isYetToStart ? this.#demand?.stats : undefined;
    if (stats !== undefined) return { stats };
    return this.#dataOf<ServiceStatus>('status', OWN_STATUS);
  }

  metrics(): readonly ServiceMetric[] {
    return this.#dataOf<ServiceMetric[]>('metrics', METRICS) ?? [];
  }

  measureBounds(): readonly Bound[] {
    return this.#dataOf<Bound[]>('measureBounds', BOUNDS) ?? [];
  }

  get canFlush(): boolean {
    return this.hooks?.flush !== undefined;
  }

  async flush(): Promise<void> {
    if (this.canFlush) await this.#windDown('flush', this.hooks);
  }

  stop(): Promise<void> {
    this.#isStopped = true;
    this.#endWaits();
    this.#cancelRestart?.();
    this.#readTimer.stop();
    this.#parts.alarms.clear(HELD_WRITES, this.name);
    return this.#end();
  }

  #noteFault(hook: string, error: unknown): string {
    const text = `${hook}: ${shown(error)}`;
    this.#raiseAlarm(FAILED_SERVICE, 'is failing', text);
    return text;
  }

  #raiseAlarm(kind: AlarmKind, what: string, cause: unknown): void {
    this.#parts.alarms.raise(kind, `the service ${this.name} ${what}`, {
      key: this.name,
      cause,
      forMillis: RECURRING_MILLIS,
    });
  }

  #make(factory: BuiltInServiceFactory): void {
    this.#fault = null;
    const ending = new AbortController();
    const context = this.#parts.contextOf(ending.signal, this.name);
    const waker = new Waker(this.#parts.wakeClock, context, () => this.#wake());
    const instance: Instance = { worker: { ...context, wakeAt: (at) => waker.set(at) }, ending, waker, hooks: {} };
    this.#instance = instance;
    this.notify('its factory', () => {
      const hooks = atOnce(factory(instance.worker));
      if (typeof hooks !== 'object' || hooks === null)
        throw new TypeError('the factory must return an object of hooks');
      this.#lastHooks = hooks;
      instance.hooks = hooks;
    });
    if (this.#report?.value !== undefined) this.applied(this.#report.value);
    this.changed();
    this.#endWaits();
  }

  #restart(hook: string, error: unknown): void {
    if (this.#isStopped) return;
    this.#fault = this.#noteFault(hook, error);
    this.#endWaits();
    void this.#end();
    this.#cancelRestart ??= this.#parts.clock.setTimer(RESTART_MILLIS, () => {
      this.#cancelRestart = null;
      this.start();
    });
  }

  async #end(): Promise<void> {
    const instance = this.#instance;
    if (instance === null) return;
    this.#instance = null;
    instance.waker.stop();
    instance.ending.abort(new ScriptoriumError('CLOSED', 'the worker stopped or restarted', { outcome: 'unknown' }));
    const { unavailable } = this;
    for (const { reject } of this.#reads) reject(unavailable);
    this.#reads.clear();
    instance.worker.resumeWrites();
    await this.#windDown('stop', instance.hooks);
  }

  async #windDown(hook: 'flush' | 'stop', hooks: BuiltInService | null): Promise<void> {
    const earlier = this.#fault; // if the service has already failed, keep that first fault in the alarm
    await this.#within(STOP_MILLIS, () => hooks?.[hook]?.()).catch(
      (error: unknown) => earlier ?? this.#noteFault(hook, error),
    );
  }

  #within<Result>(millis: number, call: () => Result): Promise<Awaited<Result>> {
    let cancel = (): void => {};
    return new Promise<Awaited<Result>>((resolve, reject) => {
      cancel = this.#parts.clock.setTimer(millis, () => reject(new Error('it did not finish in time')));
      Promise.resolve(call()).then(resolve, reject);
    }).finally(() => cancel());
  }

  /** Calls the `wake` hook. Resolves with true if it succeeded. */
  async #wake(): Promise<boolean> {
    const { hooks } = this;
    try {
      await hooks?.wake?.();
      this.#parts.alarms.clear(FAILING_JOB, this.name);
      return true;
    } catch (error) {
      if (hooks !== this.hooks) return false;
      if (isOwnFault(error)) this.#noteFault('wake', error);
      else if (this.#instance?.worker.isLeader() === true && (error as ScriptoriumError).code !== 'CLOSED')
        this.#raiseAlarm(FAILING_JOB, 'cannot run its scheduled work', error);
      return false;
    }
  }

  /** Passes on the service's answer to a query, but rejects if the answer is invalid, too large or long overdue. */
  #watched(answer: Promise<unknown>, { timeoutMillis }: Caller): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      const open = { hangsAt: this.#parts.clock.now() + timeoutMillis + HANG_MILLIS, reject };
      this.#reads.add(open);
      this.#readTimer.want(open.hangsAt);
      answer.then(
        (bytes) => {
          if (!this.#reads.delete(open)) return;
          if (!types.isUint8Array(bytes)) reject(this.#readFailure('its answer must be a Uint8Array'));
          else if (bytes.length > MAX_RESULTS_BYTES) reject(tooLarge(bytes));
          else resolve(bytes);
        },
        (error: unknown) => this.#reads.delete(open) && reject(this.#readFailure(error)),
      );
    });
  }

  /**
   * Rejects overdue reads. A connection may have only a limited number of open queries, so reads that never end would
   * eventually block the connection.
   */
  #endHangingReads(): void {
    const now = this.#parts.clock.now();
    for (const open of this.#reads)
      if (open.hangsAt > now) this.#readTimer.want(open.hangsAt);
      else if (this.#reads.delete(open)) open.reject(this.#readFailure('it did not finish in time'));
  }

  #readFailure(cause: unknown): ScriptoriumError {
    if (isScriptoriumError(cause) && cause.name === 'ScriptoriumError') {
      if (READ_FAULTS.includes(cause.code)) this.#raiseAlarm(FAILED_READ, 'could not read stored data', cause);
      return cause;
    }
    const message = `the service ${this.name} has failed in ${this.#noteFault('read', cause)}; fix the service`;
    return new ScriptoriumError('COMMAND_FAILED', message, { outcome: 'not-executed' });
  }

  /**
   * Calls the hook, and returns a validated copy of its result. The copy is made through JSON, so unlike the original
   * it cannot throw when it is serialized later. The result of `status` is also limited in size, so that it fits in a
   * frame.
   */
  #dataOf<Data>(hook: 'status' | 'metrics' | 'measureBounds', shape: Rule): Data | undefined {
    try {
      const json: string | undefined = JSON.stringify(atOnce(this.hooks?.[hook]?.()));
      if (json === undefined) return undefined;
      if (hook === 'status' && Buffer.byteLength(json) > MAX_STATUS_BYTES)
        throw new RangeError(`its result must be at most ${MAX_STATUS_BYTES} bytes of JSON`);
      const data: Data = JSON.parse(json);
      checkArgument('result', data, shape);
      return data;
    } catch (error) {
      this.#noteFault(hook, error);
      return undefined;
    }
  }
}

/**
 * The timer that implements `wakeAt`. When the log's clock (`loggedMillis`) reaches the requested time and this worker
 * leads, the timer calls `ring` to run the service's hook `wake`. The call is repeated until it resolves with true.
 */
class Waker {
  readonly #clock: Clock;
  readonly #worker: Pick<BuiltInContext, 'isLeader' | 'loggedMillis'>;
  readonly #ring: () => Promise<boolean>;
  readonly #timer: WakeTimer;
  #at: number | null = null;
  /** True if `set` was called while `ring` was running. `#at` then holds a new time, and must not be cleared. */
  #isSetAnew = false;
  #retryAt = 0;
  #ringingSince: number | null = null;

  constructor(clock: Clock, worker: Pick<BuiltInContext, 'isLeader' | 'loggedMillis'>, ring: () => Promise<boolean>) {
    this.#clock = clock;
    this.#worker = worker;
    this.#ring = ring;
    this.#timer = new WakeTimer(clock, () => void this.#ringIfDue());
  }

  get isHanging(): boolean {
    return this.#ringingSince !== null && this.#clock.now() - this.#ringingSince >= HANG_MILLIS;
  }

  set(at: number | null): void {
    if (at !== null && (typeof at !== 'number' || Number.isNaN(at)))
      throw new ScriptoriumError('BAD_OPTION', `wakeAt: ${at} is not allowed; give milliseconds since 1970, or null`);
    this.#at = at;
    this.#isSetAnew = true;
    this.arm();
  }

  arm(): void {
    const left = this.#millisLeft();
    if (left !== null) this.#timer.want(Math.max(this.#clock.now() + Math.min(left, MAX_SLEEP_MILLIS), this.#retryAt));
  }

  stop(): void {
    this.#timer.stop();
  }

  #millisLeft(): number | null {
    if (this.#at === null || this.#ringingSince !== null || !this.#worker.isLeader()) return null;
    return this.#at - this.#worker.loggedMillis();
  }

  async #ringIfDue(): Promise<void> {
    if ((this.#millisLeft() ?? 1) <= 0) {
      this.#ringingSince = this.#clock.now();
      this.#isSetAnew = false;
      if (!(await this.#ring())) this.#retryAt = this.#clock.now() + RETRY_MILLIS;
      else if (!this.#isSetAnew) this.#at = null;
      this.#ringingSince = null;
    }
    this.arm();
  }
}

/**
 * Returns the result of a hook that must be synchronous, and throws if that result is a promise. A rejection of that
 * promise is ignored, because an unhandled rejection could crash the process.
 */
function atOnce<Result>(result: Result): Result {
  if (!(result instanceof Promise)) return result;
  result.catch(() => {});
  throw new TypeError('it must return synchronously, not a promise');
}

const isOwnFault = (error: unknown): boolean => !isScriptoriumError(error) || CALLERS_FAULTS.includes(error.code);

const tooLarge = ({ length }: Uint8Array): ScriptoriumError =>
  new ScriptoriumError('TOO_LARGE', `the answer has ${length} bytes, and does not fit in a frame; request less data`);
