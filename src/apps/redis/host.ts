/**
 * One Redis server as the state of a worker. It is fed with the effects in the log. When the worker leads and all earlier entries
 * are executed, the server becomes the primary. It is fed again when an entry of a later term comes, but only if all its effects
 * were committed. Otherwise its state is wrong, and this host dies: the worker then starts another one.
 */

import { ACCEPTED_DIFFERENCE, FAILING_JOB, NOTABLE_MILLIS, REBUILT_ENGINE } from '../../base/alarms/kinds.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import type { Index, SnapshotBase } from '../../core/types.ts';
import type { EngineBatch, EngineContext, EngineLog, EngineServer, StateCopy } from '../../node/worker/engine.ts';
import { selectionsIn } from '../resp/reply-parser.ts';
import { decodeCheck, isOutdated, verify } from './digests/state-hashes.ts';
import { FeedAudit } from './digests/feed-audit.ts';
import type { Policy } from './exactness/policy.ts';
import { Rewriter } from './exactness/rewriter.ts';
import { Primary } from './primary.ts';
import { checkCapabilities } from './process/capabilities.ts';
import { type Control, Refusal } from './process/control.ts';
import { HealthCheck } from './process/health-check.ts';
import type { Server } from './process/server.ts';
import { applySettings } from './process/settings.ts';
import { Dump } from './replication/dump.ts';
import { isKind, KIND, ReplicationJoiner } from './replication/entries.ts';
import { EMPTY_STATE, Feed } from './replication/feed.ts';
import { checkedRdb, snapshotOf, stateIn } from './replication/snapshot-format.ts';

const REFUSED_EFFECTS = 'effects in the log that it has refused';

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
  readonly #audit: FeedAudit;
  #role: Feed | Primary;
  #log: EngineLog | null = null;
  /** The last entry that was applied. */
  #base: SnapshotBase | null = null;
  /** The last entry that completes a unit of effects. The snapshot of a server that is fed gets this index. */
  #wholeBase: SnapshotBase | null = null;
  /** All work on the server's state takes turns. */
  #turn: Promise<unknown> = Promise.resolve();
  #crash: ScriptoriumError | null = null;
  /** True if the server was given up because it did not answer in time. */
  #isSilent = false;

  constructor(options: RedisHostOptions) {
    this.#options = options;
    this.control = options.control;
    this.#role = options.feed;
    this.#rewriter = new Rewriter(options.policy.guards);
    this.#audit = new FeedAudit(options.control);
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
      written: () => {
        if (this.#role instanceof Primary) this.#log?.requestStateHashes();
      },
      failed: (cause) => this.#die(cause),
    });
    void options.server.ended.then((reason) => this.#die(new Error(reason)));
  }

  get version(): string {
    return this.#options.capabilities;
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

  async logStateHashes(): Promise<void> {
    if (this.serving === null) this.#log?.requestStateHashes();
    else await this.serving.logStateHashes();
  }

  verifyStateHash(hashes: Uint8Array): Promise<string | null> {
    return this.#inTurn(async () => {
      await this.#checkUntouched();
      const what = this.#audit.hasRefused ? REFUSED_EFFECTS : await this.#compare(hashes);
      this.#audit.hasRefused = false;
      if (what === null) return null;
      this.#options.log.error({ index: this.#base?.id.index, what }, "the Redis server differs from the leader's");
      // The name of a key is the user's data, which no status tells.
      return what.replace(/^the key ".*"/s, 'a key');
    });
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
      const effects: Uint8Array[] = [];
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
      this.#audit.fed();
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

  /** Adds to `effects` what the server is to be fed for this batch. */
  #take(batch: EngineBatch, effects: Uint8Array[]): void {
    const role = this.#role;
    this.#base = batch.base;
    this.#joiner.enter(batch.term);
    if (batch.isStateHash && role instanceof Primary) role.barrier.entryCommitted();
    for (const entry of batch.entries) {
      const [kind] = entry;
      if (role instanceof Primary) role.barrier.entryCommitted();
      else if (!isKind(kind)) throw notOurs(batch.firstIndex);
      else if (kind === KIND.capabilities) checkCapabilities(this.#options.capabilities, entry.subarray(1), 'the log');
      else if (kind !== KIND.oldStateHash) {
        const whole = this.#rewriter.rewrite(this.#joiner.add(entry));
        for (const bytes of batch.isSkipped ? selectionsIn(whole) : whole) effects.push(bytes);
      }
    }
    if (this.#joiner.isWhole) this.#wholeBase = this.#base;
  }

  /** A leader's term begins with an entry of its own. When that is applied, no entry of an earlier term can follow. */
  get #mayTakeOver(): boolean {
    const term = this.#log?.leadingTerm() ?? null;
    const isFit = this.#role instanceof Feed && this.#log?.isNamed() === true;
    return isFit && term !== null && term === this.#base?.id.term;
  }

  async #takeOver(): Promise<void> {
    const feed = this.#role;
    if (!(feed instanceof Feed && this.#mayTakeOver)) return;
    const { control, capabilities, policy, log, worker } = this.#options;
    await this.#checkUntouched();
    if (this.#audit.hasRefused) {
      const what = `the Redis server leads despite ${REFUSED_EFFECTS} after the last state hash`;
      worker.alarms.raise(ACCEPTED_DIFFERENCE, what, { forMillis: NOTABLE_MILLIS });
    }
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
    // What it has done as the primary is the measure for the others.
    this.#audit.fed();
    await this.#audit.isUntouched();
    this.#audit.hasRefused = false;
    this.#options.log.info({}, 'the Redis server keeps its state, and is fed from the log again');
  }

  async #dump(): Promise<readonly [Dump, SnapshotBase]> {
    // The promise is wrapped, so that its rejection does not count as a failure of the turn.
    const { dumped } = await this.#inTurn(async () => {
      const role = this.#role;
      // This copy is ready only when later turns have applied its entries, so the turn must not wait for it.
      if (role instanceof Primary) return { dumped: role.dump(() => this.#base!) };
      await this.#checkUntouched();
      const dumped = this.#dumpFed(role);
      await dumped.catch(() => {}); // nothing is fed before the server has forked
      return { dumped };
    });
    return await dumped;
  }

  async #dumpFed({ position }: Feed): Promise<readonly [Dump, SnapshotBase]> {
    const base = this.#wholeBase;
    if (base === null || this.#log?.isNamed() !== true) throw new Error('the log has no commands yet');
    if (this.#audit.hasRefused) throw new Error(`this Redis server lacks ${REFUSED_EFFECTS}; ask the leader`);
    return [await Dump.begin(this.control, position.offset), base];
  }

  /** A server ends connections for replication over which nothing comes. */
  async #keepAlive(): Promise<void> {
    await this.#inTurn(async () => {
      if (this.#role instanceof Primary) this.#role.keepAlive();
      else {
        await this.#role.give([]);
        await this.#checkUntouched();
      }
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
  async #give(feed: Feed, effects: readonly Uint8Array[], from: Index, to: Index): Promise<void> {
    if (effects.length > 0) this.#audit.fed();
    try {
      await feed.give(effects);
    } catch (error) {
      this.#options.isolation.diedOver(from, to);
      throw this.#blame(error, to);
    }
  }

  /** Resolves with what differs from these hashes; with null if nothing does, or if the server cannot tell. */
  async #compare(hashes: Uint8Array): Promise<string | null> {
    const check = decodeCheck(hashes);
    try {
      return isOutdated(check) ? null : await verify(this.control, check);
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      const key = "the Redis server cannot be compared with the leader's";
      this.#options.worker.alarms.raise(FAILING_JOB, key, { key, cause: error, forMillis: NOTABLE_MILLIS });
      return null;
    }
  }

  /** Rejects if somebody else has written to the server that is fed. The worker then builds another one from the log. */
  async #checkUntouched(): Promise<void> {
    if (await this.#audit.isUntouched()) return;
    const what = 'the Redis server was written to outside the log';
    this.#options.worker.alarms.raise(REBUILT_ENGINE, what, { forMillis: NOTABLE_MILLIS });
    throw new Error(what);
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
