/**
 * One Redis server as the state of a worker. It is fed with the effects in the log. When the worker leads and all earlier entries
 * are executed, the server becomes the primary. It is fed again when an entry of a later term comes, but only if all its effects
 * were committed. Otherwise its state is wrong, and this host dies: the worker then starts another one.
 */

import { FAILING_JOB } from '../../base/alarms/kinds.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import type { Index, SnapshotBase } from '../../core/types.ts';
import type { EngineBatch, EngineContext, EngineLog, EngineServer, StateCopy } from '../../node/worker/engine.ts';
import { selectionsIn } from '../resp/reply-parser.ts';
import { isOutdated, verify } from './comparison/checks.ts';
import type { Policy } from './exactness/policy.ts';
import { Rewriter } from './exactness/rewriter.ts';
import { Primary } from './primary.ts';
import { checkCapabilities } from './process/capabilities.ts';
import { type Control, Refusal } from './process/control.ts';
import { HealthCheck } from './process/health-check.ts';
import type { Server } from './process/server.ts';
import { applySettings } from './process/settings.ts';
import { Dump } from './replication/dump.ts';
import { type Check, checkIn, isKind, KIND, ReplicationJoiner } from './replication/entries.ts';
import { EMPTY_STATE, Feed } from './replication/feed.ts';
import { checkedRdb, snapshotOf, stateIn } from './replication/snapshot-format.ts';
import type { Contents } from './status.ts';
import { SHOWN_MILLIS } from './status.ts';

export interface RedisHostOptions {
  readonly server: Server;
  readonly control: Control;
  /** Feeds the server, which has no keys. */
  readonly feed: Feed;
  readonly capabilities: string;
  readonly policy: Policy;
  /** A primary counts as dead if it does not answer for so long. */
  readonly timeoutMillis: number;
  readonly isolation: CrashIsolation;
  readonly worker: EngineContext;
  readonly log: Logger;
  /** Called when `serving` or `otherLeader` may have changed. */
  changed(): void;
}

export class RedisHost implements EngineServer {
  readonly control: Control;
  readonly #options: RedisHostOptions;
  readonly #joiner = new ReplicationJoiner();
  readonly #rewriter: Rewriter;
  readonly #healthCheck: HealthCheck;
  #role: Feed | Primary;
  #log: EngineLog | null = null;
  /** The last entry that was applied. */
  #base: SnapshotBase | null = null;
  /** The last entry that completes a unit of effects. The snapshot of a server that is fed gets this index. */
  #wholeBase: SnapshotBase | null = null;
  /** All work on the server's state takes turns. */
  #turn: Promise<unknown> = Promise.resolve();
  #difference: Contents['difference'] = null;
  #crash: ScriptoriumError | null = null;
  /** True if the server was given up because it did not answer in time. */
  #isSilent = false;

  constructor(options: RedisHostOptions) {
    this.#options = options;
    this.control = options.control;
    this.#role = options.feed;
    this.#rewriter = new Rewriter(options.policy.guards);
    this.#healthCheck = new HealthCheck({
      ...options,
      timeoutMillis: () => (this.#role instanceof Feed ? options.isolation : options).timeoutMillis,
      beat: () => this.#keepAlive(),
      silent: (cause) => {
        if (this.#role instanceof Feed) options.isolation.timedOut();
        this.#isSilent = true;
        this.#die(cause);
      },
      isUnused: () => this.serving?.hasClients === false,
      unreachable: (cause) => void Promise.resolve(this.serving?.finish()).then(() => this.#die(cause)),
      refused: () => this.#differs('effects in the log that it has refused'),
      failed: (cause) => this.#die(cause),
    });
    void options.server.ended.then((reason) => this.#die(new Error(reason)));
  }

  get version(): string {
    return this.#options.capabilities;
  }

  get appliedIndex(): Index {
    return this.#base?.id.index ?? 0;
  }

  get hasEnded(): boolean {
    return this.#crash !== null;
  }

  get whyNotReady(): string | null {
    return this.#healthCheck.whyNotReady;
  }

  /** The server, while clients may use it. */
  get serving(): Primary | null {
    const role = this.#role;
    return role instanceof Primary && role.isOpen && role.term === this.#log?.leadingTerm() ? role : null;
  }

  /** Whether the worker takes part in the cluster. */
  get hasBegun(): boolean {
    return this.#log !== null && this.#crash === null;
  }

  /** True also while the server is still being fed the rest of the log. */
  get leads(): boolean {
    return this.leadingTerm !== null;
  }

  get leadingTerm(): ReturnType<EngineLog['leadingTerm']> {
    return this.#log?.leadingTerm() ?? null;
  }

  get hearsLeader(): boolean {
    return this.#log?.hearsLeader() ?? false;
  }

  get otherLeader(): ReturnType<EngineLog['otherLeader']> {
    return this.#log?.otherLeader() ?? null;
  }

  get contents(): Contents {
    return { changes: this.#healthCheck.changes, difference: this.#difference };
  }

  /** Logs checks of the whole state, which the other workers verify. Null unless it serves. Never settles if that ends. */
  logChecks(): Promise<void> | null {
    return this.serving?.logChecks() ?? null;
  }

  /** Makes the state count as right. */
  acceptDifference(): void {
    this.#difference = null;
    this.changed();
  }

  begin(log: EngineLog): void {
    this.#log = log;
    this.#base = log.start;
    this.#wholeBase = log.start;
  }

  changed(): void {
    if (this.#role instanceof Primary && this.serving === null) this.#role.dropClients();
    if (this.#mayTakeOver) this.#inTurn(() => this.#takeOver()).catch(() => {}); // reported as a death
    this.#options.changed();
  }

  apply(batches: readonly EngineBatch[]): Promise<void> {
    return this.#inTurn(async () => {
      const effects: (Uint8Array | Check)[] = [];
      let from = batches[0]!.firstIndex;
      for (const batch of batches) {
        if (this.#role instanceof Primary && batch.term !== this.#role.term) await this.#stepDown(this.#role);
        this.#take(batch, effects);
        if (batch !== batches.at(-1) && !this.#options.isolation.isSuspect(batch.firstIndex)) continue;
        if (this.#role instanceof Feed) await this.#give(this.#role, effects.splice(0), from, batch.firstIndex);
        from = batch.base.id.index + 1;
        this.#options.worker.passed(from - 1);
      }
      if (this.#mayTakeOver) await this.#takeOver();
    });
  }

  async restore(blocks: AsyncIterable<Uint8Array>): Promise<void> {
    const failure = await this.#inTurn(async () => {
      this.#role.close();
      try {
        this.#role = await Feed.load(this.control, stateIn(blocks, this.#options.capabilities));
        return null;
      } catch (error) {
        if (!isScriptoriumError(error)) throw this.#blame(error, null);
        // It is not the server that has failed, so it may be given the snapshot of another scribe.
        this.#role = await Feed.load(this.control, [EMPTY_STATE]);
        return error;
      }
    });
    if (failure !== null) throw failure;
  }

  async copy(): Promise<StateCopy> {
    await this.#log?.catchUp();
    const [dump, base] = await this.#dump().catch((cause: Error) => {
      throw new ScriptoriumError('SNAPSHOT_REFUSED', cause.message, { cause });
    });
    const { server, capabilities } = this.#options;
    const blocks = () => snapshotOf(checkedRdb(dump.blocks(), server.directory, this.control), capabilities);
    return { base, blocks, close: () => dump.close() };
  }

  async stop(): Promise<void> {
    this.#end(new ScriptoriumError('CLOSED', 'the Redis server was stopped', { outcome: 'unknown' }));
    await this.#options.server.stop();
  }

  /** Adds to `effects` what the server is to be fed for this batch, and the checks in between. */
  #take(batch: EngineBatch, effects: (Uint8Array | Check)[]): void {
    const role = this.#role;
    this.#base = batch.base;
    this.#joiner.enter(batch.term);
    for (const entry of batch.entries) {
      const [kind] = entry;
      if (role instanceof Primary) role.barrier.entryCommitted();
      else if (!isKind(kind)) throw notOurs(batch.firstIndex);
      else if (kind === KIND.capabilities) checkCapabilities(this.#options.capabilities, entry.subarray(1), 'the log');
      else if (kind === KIND.check) {
        if (!batch.isSkipped) effects.push(checkIn(entry));
      } else {
        const whole = this.#rewriter.rewrite(this.#joiner.add(entry));
        for (const bytes of batch.isSkipped ? selectionsIn(whole) : whole) effects.push(bytes);
      }
    }
    if (this.#joiner.isWhole) this.#wholeBase = this.#base;
  }

  /** A leader's term begins with an entry of its own. When that is applied, no entry of an earlier term can follow. */
  get #mayTakeOver(): boolean {
    const term = this.#log?.leadingTerm() ?? null;
    const isFit = this.#role instanceof Feed && this.#log?.isNamed() === true && this.#difference === null;
    return isFit && term !== null && term === this.#base?.id.term;
  }

  async #takeOver(): Promise<void> {
    const feed = this.#role;
    if (!(feed instanceof Feed && this.#mayTakeOver)) return;
    const { control, capabilities, policy, log } = this.#options;
    const term = this.#base!.id.term;
    const failed = (cause: unknown): void => this.#die(cause);
    const primary = new Primary({
      control,
      capabilities,
      policy,
      log: this.#log!,
      term,
      position: feed.position,
      failed,
    });
    this.#role = primary;
    await primary.takeOver().finally(() => feed.close());
    log.info({ term }, 'the Redis server executes commands now');
    this.#options.changed();
  }

  async #stepDown(primary: Primary): Promise<void> {
    primary.close();
    await applySettings(this.control);
    const feed = await Feed.resume(this.control, primary.barrier.committedOffset);
    if (feed === null) throw new Error('the Redis server has executed commands that were never committed');
    this.#role = feed;
    this.#options.log.info({}, 'the Redis server keeps its state, and is fed from the log again');
  }

  async #dump(): Promise<readonly [Dump, SnapshotBase]> {
    // The promise is wrapped, so that its rejection does not count as a failure of the turn.
    const { dumped } = await this.#inTurn(async () => {
      const role = this.#role;
      // This copy is ready only when later turns have applied its entries, so the turn must not wait for it.
      if (role instanceof Primary) return { dumped: role.dump(() => this.#base!) };
      const dumped = this.#dumpFed(role);
      await dumped.catch(() => {}); // nothing is fed before the server has forked
      return { dumped };
    });
    return await dumped;
  }

  async #dumpFed({ position }: Feed): Promise<readonly [Dump, SnapshotBase]> {
    const base = this.#wholeBase;
    if (base === null || this.#log?.isNamed() !== true) throw new Error('the log has no commands yet');
    if (this.#difference !== null) throw new Error("the state of this Redis server differs from the leader's");
    return [await Dump.begin(this.control, position.offset), base];
  }

  /** A server ends connections for replication over which nothing comes. */
  async #keepAlive(): Promise<void> {
    await this.#inTurn(async () => {
      if (this.#role instanceof Primary) this.#role.keepAlive();
      else await this.#role.give([]);
    });
  }

  /** If `work` fails, the state is in doubt, so this host dies. */
  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const turn = this.#turn.then(async () => {
      try {
        const result = this.#crash === null ? await work() : null;
        if (this.#crash === null) return result as T;
      } catch (cause) {
        this.#die(cause);
      }
      this.#role.close();
      throw this.#crash;
    });
    this.#turn = turn.catch(() => {});
    return turn;
  }

  /** Feeds the effects of the log entries `from` to `to`. */
  async #give(feed: Feed, effects: readonly (Uint8Array | Check)[], from: Index, to: Index): Promise<void> {
    const unfed: Uint8Array[] = [];
    try {
      for (const item of effects) {
        if (item instanceof Uint8Array) unfed.push(item);
        else if (this.#difference === null && !isOutdated(item)) {
          await feed.give(unfed.splice(0));
          await this.#verify(item);
        }
      }
      await feed.give(unfed);
    } catch (error) {
      this.#options.isolation.diedOver(from, to);
      throw this.#blame(error, to);
    }
  }

  async #verify(check: Check): Promise<void> {
    const [{ alarms }, key] = [this.#options.worker, "the Redis server cannot be compared with the leader's"];
    try {
      const what = await verify(this.control, check);
      if (what !== null) this.#differs(what);
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      alarms.raise(FAILING_JOB, key, { key, cause: error, forMillis: SHOWN_MILLIS });
    }
  }

  /** A server that has come to lead meanwhile is the measure for the others. */
  #differs(what: string): void {
    if (this.#difference !== null) return;
    const index = this.appliedIndex;
    // The name of a key is the user's data, which no status tells.
    if (this.#role instanceof Feed) this.#difference = { index, what: what.replace(/^the key ".*"/s, 'a key') };
    this.#options.log.error({ index, what }, "the Redis server differs from the leader's");
  }

  /**
   * Counts a death over the log entry `index`, or over a snapshot. After several, the worker stops before the entry, or gives up
   * (R33). A server that was ended for its silence does not count, since the next one gets more time.
   */
  #blame(error: unknown, index: Index | null): unknown {
    if (!this.#isSilent && this.#crash?.code !== 'CLOSED') this.#options.worker.blame(index);
    return error;
  }

  #die(cause: unknown): void {
    if (this.#crash !== null) return;
    const isFinal = isScriptoriumError(cause) && cause.code === 'CODE_MISSING';
    const message = cause instanceof Error ? cause.message : String(cause);
    const crash = isFinal ? cause : new ScriptoriumError('STATE_MACHINE_FAILED', message, { cause });
    this.#end(crash);
    this.#options.worker.died(crash);
  }

  #end(why: ScriptoriumError): void {
    this.#crash ??= why;
    this.#healthCheck.stop();
    this.#role.close();
    this.control.close();
    this.#options.changed();
  }
}

const notOurs = (index: number): ScriptoriumError =>
  new ScriptoriumError(
    'CODE_MISSING',
    `entry ${index} is not for this version of the Redis engine; start this worker like the others`,
  );

/**
 * Crash isolation: what a worker has learned from Redis servers that died while they were fed. The next server is fed with
 * more care.
 */
export class CrashIsolation {
  #timeoutMillis: number;
  #suspects = { from: 0, to: 0 };

  /** `timeoutMillis`: how long one command of a client may take. */
  constructor(timeoutMillis: number) {
    this.#timeoutMillis = timeoutMillis;
  }

  /** How long a server that is fed may be silent. */
  get timeoutMillis(): number {
    return this.#timeoutMillis;
  }

  /** A server that is fed executes many commands without answering in between. So it may have been at work, and not hung. */
  timedOut(): void {
    this.#timeoutMillis *= 2;
  }

  /** A server has died over one of these log entries. */
  diedOver(from: Index, to: Index): void {
    this.#suspects = { from, to };
  }

  /** Whether this entry is to be fed by itself, so that the next death names the guilty one. */
  isSuspect(index: Index): boolean {
    return this.#suspects.from <= index && index <= this.#suspects.to;
  }
}
