/**
 * Stands between the real client and the real `TypedMachine` in `testMachine`, in place of a whole cluster. It gives
 * each command a log index and a timestamp, and applies it. Reads that wait, such as a watched query or a consumer's
 * request for jobs, go to the services that a worker has for them.
 *
 * Nothing runs in the background, so a test need not close anything. In particular, no records of named logs are
 * flushed to data blobs: they all stay in memory.
 */
import { Alarms } from '../../../base/alarms/alarms.ts';
import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { silentLogger } from '../../../base/log.ts';
import type { DataBlobRange } from '../../../core/types.ts';
import { CloseHooks } from '../../../node/client/close-hooks.ts';
import {
  type Applied,
  type CallOptions,
  DEFAULT_DEADLINE_MILLIS,
  type LogService,
  type OutOfLineOptions,
} from '../../../node/client/log-service.ts';
import { Entry } from '../../../node/machine/entry.ts';
import { textOf } from '../../../node/machine/result-writer.ts';
import type { BuiltInContext } from '../../../node/worker/built-in-service.ts';
import type { Service } from '../../../node/worker/service.ts';
import { logsServiceWith } from '../../logs/server/server.ts';
import { PLACE, UNPLACED } from '../../placement/format.ts';
import { FIRST_TYPED_KIND, TYPED_COMMAND, TYPED_QUERY } from '../../typed/format/calls.ts';
import type { LogLine } from '../../typed/format/telemetry.ts';
import type { TypedMachine } from '../../typed/runtime/machine.ts';
import { queriesService } from '../../typed/server/services.ts';
import type { TimersReport } from '../../typed/timers/status.ts';
import type { MovableClock } from '../clock.ts';
import { guarded } from './guarded.ts';
import { type Code, create, restarted, tryDeploy } from './instances.ts';

const TERM = 1;
/** How many commands, and how many queries, are kept for the dry run of a deploy. */
const MAX_RECENT = 1000;
/** How often `settled` waits for further calls. There is a limit, because a test may be polling in a loop. */
const MAX_SETTLING_ROUNDS = 32;

/** The parts of `TypedMachine.report` that this file reads. */
interface Reports {
  readonly expiry: number | undefined;
  readonly logs: unknown;
  readonly queries: boolean;
  readonly timers: TimersReport | undefined;
}

/** Whether a command or query is for the typed runtime. The others are for the named logs, and run no user's code. */
const isTyped = (request: Uint8Array): boolean => (request[0] ?? 0) >= FIRST_TYPED_KIND;

function keep(recent: Uint8Array[], request: Uint8Array): void {
  if (recent.push(request) > MAX_RECENT) recent.shift();
}

export class LocalWorker {
  readonly service: LogService;
  readonly logLines: LogLine[] = [];
  readonly #clock: MovableClock;
  readonly #queries: Service;
  /** The service of the named logs. It is created on demand, because it sets timers to measure the logs. */
  #logs: Service | null = null;
  /** The out-of-line values of large appends. Each is a data blob of its own. */
  readonly #dataBlobs = new Map<number, Buffer>();
  readonly #recent = { commands: [] as Uint8Array[], queries: [] as Uint8Array[] };
  /** The functions that end the client's loops, such as watchers and consumers. */
  readonly #loops = new Set<() => void>();
  readonly #closeHooks = new CloseHooks();
  /** Settles when all work that has been queued so far is done. */
  #queue: Promise<unknown> = Promise.resolve();
  #code: Code;
  #machine: TypedMachine;
  #reports: Reports;
  #index = 0;
  #isStopping = false;
  #isClosed = false;

  constructor(code: Code, clock: MovableClock, placement = UNPLACED) {
    this.#code = code;
    this.#clock = clock;
    this.#machine = this.#listened(guarded(() => create(code)));
    if (placement.shards > 1)
      guarded(() => this.#machine.apply(PLACE.encode(placement), new Entry(0, TERM, clock.nowMillis)));
    this.#reports = this.#machine.report() as unknown as Reports;
    this.#queries = queriesService({ barrier: async () => {}, readApplied: (query) => this.#readApplied(query) });
    const service: Pick<LogService, 'propose' | 'read' | 'onStop' | 'onClose'> = {
      propose: (command, options) => this.#propose(command, options),
      read: (query, options) => this.#read(query, options),
      onStop: (end) => this.#onStop(end),
      onClose: (finish) => this.#closeHooks.add(finish),
    };
    // The typed client and the client of named logs use no other method.
    this.service = service as LogService;
  }

  get code(): Code {
    return this.#code;
  }

  get pendingTimers(): number {
    return this.#reports.timers?.pending ?? 0;
  }

  copyState(): unknown {
    return this.#machine.copyState();
  }

  /**
   * Resolves when no call is left to serve. A consumer whose job has just failed has then released its record, so the
   * pause before the retry begins at the time of the failure, and not after the test has moved the clock.
   */
  async settled(): Promise<void> {
    for (let round = 0, served: unknown; round < MAX_SETTLING_ROUNDS && served !== this.#queue; round++) {
      served = this.#queue;
      await served;
      await new Promise<void>((resolve) => systemClock.soon(resolve));
    }
  }

  /** Drops the states from before migrations whose time is over, as the leader's service `expiry` does. */
  async expireKeptStates(): Promise<void> {
    const nextMillis = this.#reports.expiry;
    if (nextMillis !== undefined && nextMillis <= this.#clock.nowMillis)
      await this.#propose(Uint8Array.of(TYPED_COMMAND.expire));
  }

  restart(): Promise<void> {
    return this.#inTurn(() => {
      this.#machine = this.#listened(guarded(() => restarted(this.#machine, this.#code)));
      this.#report();
    });
  }

  deploy(code: Code): Promise<void> {
    return this.#inTurn(async () => {
      const recent = { ...this.#recent, nowMillis: this.#clock.nowMillis };
      this.#machine = this.#listened(await tryDeploy(this.#machine, this.#code, code, recent));
      this.#code = code;
      this.#report();
    });
  }

  /**
   * Ends the client's loops, serves their last calls, and then refuses all calls. It does not wait for the loops,
   * because a generator that the test has stopped reading never ends.
   */
  async close(): Promise<void> {
    this.#isStopping = true;
    for (const end of [...this.#loops]) end();
    await this.#closeHooks.run();
    await this.#queue;
    this.#isClosed = true;
    await Promise.all([this.#queries.stop?.(), this.#logs?.stop?.()]);
  }

  #listened(machine: TypedMachine): TypedMachine {
    machine.collectLogLines((line) => this.logLines.push(line));
    return machine;
  }

  #onStop(end: () => void): () => void {
    const own = (): void => end();
    this.#loops.add(own);
    if (this.#isStopping) end();
    return () => void this.#loops.delete(own);
  }

  /**
   * Runs `work` after all work that was queued before, and in a later turn of the event loop, as a message from a
   * cluster would. A test that polls in a loop would otherwise block all timers and I/O.
   */
  #inTurn<Result>(work: () => Result | Promise<Result>): Promise<Result> {
    const done = this.#queue.then(
      () =>
        new Promise<Result>((resolve, reject) =>
          systemClock.soon(() => {
            try {
              this.#checkOpen();
              resolve(work());
            } catch (error) {
              reject(error);
            }
          }),
        ),
    );
    this.#queue = done.catch(() => {});
    // `#queue` has handled the rejection of `done`. A new promise is still reported if its caller ignores a rejection.
    return done.then();
  }

  #checkOpen({ signal, deadlineMillis }: CallOptions = {}): void {
    if (this.#isClosed)
      throw new ScriptoriumError('CLOSED', 'the test machine was closed', { outcome: 'not-executed' });
    if (signal?.aborted === true || deadlineMillis === 0)
      throw new ScriptoriumError(
        'DEADLINE_BEFORE_SEND',
        'the deadline had passed, or the call was aborted, before anything was sent',
      );
  }

  async #propose(given: Uint8Array, options: OutOfLineOptions = {}): Promise<Applied> {
    this.#checkOpen(options);
    // The caller may reuse its buffers at once.
    const command = Buffer.from(given);
    const outOfLineValue = options.outOfLineValue && Buffer.from(options.outOfLineValue);
    return await this.#inTurn(() => {
      const place = outOfLineValue && this.#store(outOfLineValue);
      const entry = new Entry(++this.#index, TERM, this.#clock.nowMillis, place);
      if (command[0] === TYPED_COMMAND.calls) keep(this.#recent.commands, command);
      const result = this.#call(command, () => this.#machine.apply(command, entry));
      this.#report();
      return { index: entry.index, result };
    });
  }

  #store(outOfLineValue: Buffer): DataBlobRange {
    const dataBlob = ++this.#index;
    this.#dataBlobs.set(dataBlob, outOfLineValue);
    this.#machine.packOpened(dataBlob, new Entry(dataBlob, TERM, this.#clock.nowMillis));
    return { dataBlob, offset: 0, length: outOfLineValue.length };
  }

  async #read(query: Uint8Array, options: CallOptions = {}): Promise<Uint8Array> {
    this.#checkOpen(options);
    if (query[0] === TYPED_QUERY.query) keep(this.#recent.queries, Buffer.from(query));
    const caller = { timeoutMillis: options.deadlineMillis ?? DEFAULT_DEADLINE_MILLIS, signal: options.signal };
    if (!isTyped(query)) this.#logs ??= this.#startLogs();
    const service = isTyped(query) ? this.#queries : this.#logs;
    return await (service?.read?.(query, caller) ?? this.#readApplied(query));
  }

  #readApplied(query: Uint8Array): Promise<Uint8Array> {
    return this.#inTurn(() => this.#call(query, () => this.#machine.read(query)));
  }

  /** Calls the machine, and returns a copy of its answer. */
  #call(request: Uint8Array, run: () => Uint8Array | undefined): Uint8Array {
    try {
      return Buffer.from((isTyped(request) ? guarded(run) : run()) ?? []);
    } catch (cause) {
      throw new ScriptoriumError('COMMAND_FAILED', textOf(cause), { cause });
    }
  }

  #report(): void {
    this.#reports = this.#machine.report() as unknown as Reports;
    this.#queries.applied?.(this.#reports.queries);
    this.#logs?.applied?.(this.#reports.logs);
  }

  #startLogs(): Service {
    const readApplied = (query: Uint8Array) => this.#readApplied(query);
    const dataBlobs = this.#dataBlobs;
    const unused = () => Promise.reject(new Error('only a leader writes data blobs'));
    const context: Partial<BuiltInContext> = {
      client: this.service,
      logger: silentLogger,
      alarms: new Alarms(silentLogger),
      // Only a leader flushes records and expires streams, which it does with timers that would keep the test running.
      isLeader: () => false,
      loggedMillis: () => this.#clock.nowMillis,
      setLoggedTimer: this.#clock.source.setTimer,
      barrier: async () => {},
      read: readApplied,
      readApplied,
      readHint: readApplied,
      resumeWrites() {},
      coldTier: () => null,
      openDataBlobs: () => ({
        // A read may reach into the zeros with which a data blob is padded to whole blocks.
        read: async (id, offset, length) => Buffer.concat([dataBlobs.get(id)!.subarray(offset)], length),
        readTokenFor: async () => null,
        write: unused,
        spaceBytes: unused,
        retain: unused,
        close() {},
      }),
    };
    return logsServiceWith()(context as BuiltInContext);
  }
}
