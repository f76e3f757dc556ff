/**
 * Manages one Redis server that holds a worker's state. The worker calls this class in place of a state machine.
 *
 * The server has one of two roles:
 * - Normally it is "fed" (`Feed`). The log holds "effects", the commands that the leader's Redis server has sent on its
 *   replication stream, and the worker replays them into this server.
 * - When the worker leads and the server has executed all entries of earlier terms, the server becomes the primary
 *   (`Primary`). It then executes the commands of clients, and its effects are appended to the log.
 *
 * When an entry of a later term arrives, the primary goes back to being fed. That is impossible if some of its effects
 * were not committed, because the server then holds writes that are not in the log. In that case, this class reports
 * the server as dead, and the worker rebuilds the state in a new server.
 */

import {
  ACCEPTED_DIFFERENCE,
  type EngineBatch,
  type EngineContext,
  type EngineLog,
  type EngineServer,
  FAILING_JOB,
  type Index,
  isScriptoriumError,
  type Logger,
  REBUILT_ENGINE,
  ScriptoriumError,
  type SnapshotBase,
  type StateCopy,
} from 'scriptorium/service';
import { FeedAudit } from './digests/feed-audit.ts';
import { decodeCheck, isOutdated, verify } from './digests/state-hashes.ts';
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
import { selectionsIn } from './replies.ts';

/** How long the alarm about a single event lasts. That is long enough for monitoring to notice it. */
const NOTABLE_MILLIS = 3_600_000;
const REFUSED_EFFECTS = 'effects in the log that it has refused';

export interface RedisHostOptions {
  readonly server: Server;
  readonly control: Control;
  /** The connection that feeds the server. The server must be empty. */
  readonly feed: Feed;
  readonly capabilities: string;
  readonly policy: Policy;
  /** A primary counts as dead if it does not answer for this long. */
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
  /** Detects that a fed server has refused an effect, or has executed a write that did not come from the log. */
  readonly #audit: FeedAudit;
  #role: Feed | Primary;
  #log: EngineLog | null = null;
  /** The last entry that was applied. */
  #base: SnapshotBase | null = null;
  /**
   * The last entry that does not end in the middle of an effect (one effect can span several entries). A snapshot of a
   * fed server is taken at this entry.
   */
  #wholeBase: SnapshotBase | null = null;
  /** The last queued "turn". A turn is a task that has the server's state to itself; `#inTurn` runs one at a time. */
  #turn: Promise<unknown> = Promise.resolve();
  #crash: ScriptoriumError | null = null;
  /** True if the server was abandoned because it did not answer in time. */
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

  /** The primary, while clients may use it. Otherwise null. */
  get serving(): Primary | null {
    const role = this.#role;
    return role instanceof Primary && role.isOpen && role.term === this.#log?.leadingTerm() ? role : null;
  }

  /** Whether the worker has called `begin`, and the server has not died or been stopped since. */
  get hasBegun(): boolean {
    return this.#log !== null && this.#crash === null;
  }

  /** Whether the worker is the leader. This is already true while the server is still being fed the rest of the log. */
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
      // The result appears in the worker's status. Key names are user data, so the name is removed.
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
    if (this.#mayTakeOver) this.#inTurn(() => this.#takeOver()).catch(() => {}); // `#inTurn` reports the failure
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
        // The snapshot is at fault, not the server. Empty the server, so that it can load another scribe's snapshot.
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

  /**
   * Processes a committed batch.
   * - For a fed server, adds the batch's effects to `effects`.
   * - A primary has already executed the effects. So this only reports the commit to the primary's commit barrier,
   *   which holds back the replies to clients until their writes are committed.
   */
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

  /**
   * Whether the server may become the primary now. The worker must lead, and two entries must have been applied:
   * - An entry of the current term. Only then is it certain that no entry of an earlier term will follow.
   * - The entry that names this engine as the log's owner (`isNamed`). No effect can be appended before that entry.
   */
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
    log.info({ term }, 'the Redis server is now the primary, and executes the commands of clients');
    this.#options.changed();
  }

  /** Turns the primary back into a fed server. Throws if it has executed writes that were not committed. */
  async #stepDown(primary: Primary): Promise<void> {
    primary.close();
    await applySettings(this.control);
    const feed = await Feed.resume(this.control, primary.barrier.committedOffset);
    if (feed === null) throw new Error('the Redis server has executed commands that were never committed');
    this.#role = feed;
    // The audit watches Redis's counters of writes and errors. What they counted while the server was the primary is no
    // sign of divergence. So run the audit once to give it a new baseline, and discard its verdict.
    this.#audit.fed();
    await this.#audit.isUntouched();
    this.#audit.hasRefused = false;
    this.#options.log.info({}, 'the Redis server is no longer the primary; it keeps its state and follows the log');
  }

  /** Begins a copy of the server's state. Resolves with the copy and the last log entry that it includes. */
  async #dump(): Promise<readonly [Dump, SnapshotBase]> {
    // The turn returns the promise `dumped` inside an object, so that `#inTurn` does not await it. Otherwise a failed
    // copy would fail the turn, and the server would count as dead.
    const { dumped } = await this.#inTurn(async () => {
      const role = this.#role;
      // A primary's copy includes entries that are not applied yet, and is ready only once later turns have applied
      // them. Waiting for the copy in this turn would therefore deadlock.
      if (role instanceof Primary) return { dumped: role.dump(() => this.#base!) };
      await this.#checkUntouched();
      const dumped = this.#dumpFed(role);
      await dumped.catch(() => {}); // hold the turn, so that nothing is fed before the server has forked
      return { dumped };
    });
    return await dumped;
  }

  async #dumpFed({ position }: Feed): Promise<readonly [Dump, SnapshotBase]> {
    const base = this.#wholeBase;
    if (base === null || this.#log?.isNamed() !== true) throw new Error('the log has no commands yet');
    if (this.#audit.hasRefused)
      throw new Error(`this Redis server is missing ${REFUSED_EFFECTS}; take the snapshot on the leader`);
    return [await Dump.begin(this.control, position.offset), base];
  }

  /**
   * Sends traffic on the replication connection, because Redis closes that connection if it is idle. Also checks that
   * only the log has written to a fed server.
   */
  async #keepAlive(): Promise<void> {
    await this.#inTurn(async () => {
      if (this.#role instanceof Primary) this.#role.keepAlive();
      else {
        await this.#role.give([]);
        await this.#checkUntouched();
      }
    });
  }

  /** Runs `work` after all earlier turns. If `work` fails, the server's state is in doubt, so it counts as dead. */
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

  /** Feeds the effects of consecutive batches. The first batch begins at the index `from`, and the last at `to`. */
  async #give(feed: Feed, effects: readonly Uint8Array[], from: Index, to: Index): Promise<void> {
    if (effects.length > 0) this.#audit.fed();
    try {
      await feed.give(effects);
    } catch (error) {
      this.#options.isolation.diedOver(from, to);
      throw this.#blame(error, to);
    }
  }

  /**
   * Compares the server with a state hash from the log. Resolves with a description of the difference, or with null if
   * there is none or no comparison was possible.
   */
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

  /**
   * Rejects if anything but the log has written to the fed server. The worker then rebuilds the state in a new server.
   */
  async #checkUntouched(): Promise<void> {
    if (await this.#audit.isUntouched()) return;
    const what = 'the Redis server was written to outside the log';
    this.#options.worker.alarms.raise(REBUILT_ENGINE, what, { forMillis: NOTABLE_MILLIS });
    throw new Error(what);
  }

  /**
   * Reports to the worker that the server died while executing log entry `index`, or while loading a snapshot if
   * `index` is null. Returns `error`.
   *
   * The reports prevent an endless loop of crashes (R33). After several reports, the worker stops applying the log
   * before the blamed entry. If the snapshot is blamed, the worker fails.
   *
   * A timeout is not reported, because the entry may merely be slow. The next server gets a longer timeout instead.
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
    `entry ${index} is not for this version of the Redis engine; ` +
      'start this worker with the same version and options as the other workers',
  );

/**
 * Remembers how earlier Redis servers of this worker died while they were fed. If a server timed out, the next server
 * gets a longer timeout. If a server crashed, the batches that it was being fed become suspects, and the next server
 * gets them one at a time.
 */
export class CrashIsolation {
  #timeoutMillis: number;
  #suspects = { from: 0, to: 0 };

  /** @param timeoutMillis The initial timeout. It equals the time that one command of a client may take. */
  constructor(timeoutMillis: number) {
    this.#timeoutMillis = timeoutMillis;
  }

  /** How long a fed server may go without answering. */
  get timeoutMillis(): number {
    return this.#timeoutMillis;
  }

  /**
   * Doubles the timeout after a fed server has timed out. A fed server executes many commands without answering in
   * between, so it may only have been busy.
   */
  timedOut(): void {
    this.#timeoutMillis *= 2;
  }

  /** Notes that a server died while being fed consecutive batches. The first begins at `from`, and the last at `to`. */
  diedOver(from: Index, to: Index): void {
    this.#suspects = { from, to };
  }

  /**
   * Whether the batch at this index must be fed separately, so that another crash identifies the entry that causes it.
   */
  isSuspect(index: Index): boolean {
    return this.#suspects.from <= index && index <= this.#suspects.to;
  }
}
