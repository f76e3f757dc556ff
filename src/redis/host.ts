/**
 * One Redis server as the state of a worker. It is fed with the effects in the log. When the worker leads and all earlier entries
 * are executed, the server becomes the primary. It is fed again when an entry of a later term comes, but only if all its effects
 * were committed. Otherwise its state is wrong, and this host dies: the worker then starts another one.
 */
import { createHash } from 'node:crypto';
import type { Log } from '../base/log.ts';
import type { MachineCode, SnapshotBase, Swap } from '../core/types.ts';
import { isScriptoriumError, ScriptoriumError } from '../errors.ts';
import type { CrashHistory } from '../machine/crash-history.ts';
import { RunningCode } from '../machine/running-code.ts';
import type { MachineBatch } from '../machine/tasks.ts';
import { iterateEntries } from '../wire/entries.ts';
import { encodeResults } from '../wire/results.ts';
import type { EngineHost, EngineLog, StateCopy } from '../worker/engine.ts';
import { baseAfter } from '../worker/snapshot-base.ts';
import { checkAbilities } from './abilities.ts';
import type { Control } from './control.ts';
import { Dump } from './dump.ts';
import { EffectJoiner, isKind, KIND } from './entries.ts';
import { EMPTY_STATE, Feed } from './feed.ts';
import { Primary } from './primary.ts';
import { Pulse } from './pulse.ts';
import type { Server } from './server.ts';
import { applySettings } from './settings.ts';
import { snapshotOf, stateIn } from './snapshot-format.ts';

export const ENGINE_NAME = 'Redis';

const NOTHING = new Uint8Array(0);
const NO_RESULT = encodeResults([{ failed: false, bytes: NOTHING }]);

export interface RedisHostOptions {
  readonly server: Server;
  readonly control: Control;
  /** Feeds the server, which has no keys. */
  readonly feed: Feed;
  readonly abilities: string;
  /** The server counts as dead if it does not answer for so long. */
  readonly timeoutMillis: number;
  readonly deaths: CrashHistory;
  readonly log: Log;
  /** Called when `serving` or `otherLeader` may have changed. */
  changed(): void;
}

export class RedisHost implements EngineHost {
  readonly machineName = ENGINE_NAME;
  readonly canSnapshot = true;
  /** Stands for the server's version, so that workers notice if theirs differ. */
  readonly code: MachineCode;
  readonly control: Control;
  readonly #options: RedisHostOptions;
  readonly #naming: RunningCode;
  readonly #joiner = new EffectJoiner();
  readonly #pulse: Pulse;
  #role: Feed | Primary;
  #log: EngineLog | null = null;
  /** The last entry that was applied, and the last one at which no effects were unfinished. */
  #base: SnapshotBase | null = null;
  #wholeBase: SnapshotBase | null = null;
  /** All work on the server's state takes turns. */
  #turn: Promise<unknown> = Promise.resolve();
  #death: ScriptoriumError | null = null;
  readonly #deathListeners: ((error: ScriptoriumError) => void)[] = [];

  constructor(options: RedisHostOptions) {
    this.#options = options;
    this.control = options.control;
    this.#role = options.feed;
    this.code = { file: ENGINE_NAME, hash: createHash('sha256').update(options.abilities).digest('hex').slice(0, 32) };
    this.#naming = new RunningCode(this.code);
    this.#pulse = new Pulse({ ...options, beat: () => this.#keepAlive(), failed: (cause) => this.#die(cause) });
    void options.server.ended.then((reason) => this.#die(new Error(reason)));
  }

  get isNamed(): boolean {
    return this.#naming.isNamed;
  }

  /** The server, while clients may use it. */
  get serving(): Primary | null {
    const role = this.#role;
    return role instanceof Primary && role.isOpen && role.term === this.#log?.leadingTerm() ? role : null;
  }

  get otherLeader(): ReturnType<EngineLog['otherLeader']> {
    return this.#log?.otherLeader() ?? null;
  }

  onDeath(listener: (error: ScriptoriumError) => void): void {
    const death = this.#death;
    if (death === null) this.#deathListeners.push(listener);
    else queueMicrotask(() => listener(death));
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

  async swap(order: Swap, index: number): Promise<void> {
    if (this.#naming.obeys(order, index)) throw notOurs(index); // only a state machine is replaced by another
  }

  /** Queries only ask for a moment at which everything before is applied. */
  async read(queries: readonly Uint8Array[]): Promise<readonly Uint8Array[]> {
    if (this.#death !== null) throw this.#death;
    return queries.map(() => NOTHING);
  }

  apply(batches: readonly MachineBatch[]): Promise<readonly (Uint8Array | null)[]> {
    return this.#inTurn(async () => {
      const effects: Uint8Array[] = [];
      for (const batch of batches) {
        if (this.#role instanceof Primary && batch.term !== this.#role.term) await this.#stepDown(this.#role);
        this.#take(batch, effects);
      }
      if (this.#role instanceof Feed) await this.#applying(this.#role.give(effects));
      this.#options.deaths.applied(this.#base?.id.index ?? 0);
      if (this.#mayTakeOver) await this.#takeOver();
      return batches.map(({ wantsResults }) => (wantsResults ? NO_RESULT : null));
    });
  }

  async restore(_index: number, blocks: AsyncIterable<Uint8Array>): Promise<void> {
    const failure = await this.#inTurn(async () => {
      this.#role.close();
      try {
        this.#role = await this.#applying(Feed.load(this.control, stateIn(blocks, this.#options.abilities)));
        return null;
      } catch (error) {
        if (!isScriptoriumError(error)) throw error;
        // It is not the server that has failed, so it may be given the snapshot of another scribe.
        this.#role = await Feed.load(this.control, [EMPTY_STATE]);
        return error;
      }
    });
    if (failure !== null) throw failure;
  }

  async copy(): Promise<StateCopy> {
    await this.#log?.catchUp().catch(() => {}); // without a leader, an older state will do
    const [dump, base] = await this.#dump().catch((cause: Error) => {
      throw new ScriptoriumError('SNAPSHOT_REFUSED', cause.message, { cause });
    });
    return { base, blocks: () => snapshotOf(dump.blocks(), this.#options.abilities), close: () => dump.close() };
  }

  async stop(): Promise<void> {
    this.#end(new ScriptoriumError('CLOSED', 'the Redis server was stopped', { outcome: 'unknown' }));
    await this.#options.server.stop();
  }

  /** Adds to `effects` what the server is to be fed for this batch. */
  #take(batch: MachineBatch, effects: Uint8Array[]): void {
    const role = this.#role;
    this.#base = baseAfter(batch, this.#base);
    this.#joiner.enter(batch.term);
    for (const entry of batch.section === null ? [] : iterateEntries(batch.section)) {
      const [kind] = entry;
      if (role instanceof Primary) role.rounds.entryCommitted();
      else if (!this.isNamed || !isKind(kind)) throw notOurs(batch.firstIndex);
      else if (kind === KIND.abilities) checkAbilities(this.#options.abilities, entry.subarray(1), 'the log');
      else for (const bytes of this.#joiner.add(entry)) effects.push(bytes);
    }
    if (this.#joiner.isWhole) this.#wholeBase = this.#base;
  }

  /** A leader's term begins with an entry of its own. When that is applied, no entry of an earlier term can follow. */
  get #mayTakeOver(): boolean {
    const term = this.#log?.leadingTerm() ?? null;
    return this.#role instanceof Feed && term !== null && term === this.#base?.id.term && this.isNamed;
  }

  async #takeOver(): Promise<void> {
    const feed = this.#role;
    if (!(feed instanceof Feed && this.#mayTakeOver)) return;
    const { control, abilities, log } = this.#options;
    const term = this.#base!.id.term;
    const failed = (cause: unknown): void => this.#die(cause);
    const primary = new Primary({ control, abilities, log: this.#log!, term, position: feed.position, failed });
    this.#role = primary;
    await primary.takeOver().finally(() => feed.close());
    log.info({ term }, 'the Redis server executes commands now');
    this.#options.changed();
  }

  async #stepDown(primary: Primary): Promise<void> {
    primary.close();
    await applySettings(this.control);
    const feed = await Feed.resume(this.control, primary.rounds.committedOffset);
    if (feed === null) throw new Error('the Redis server has executed commands that were never committed');
    this.#role = feed;
    this.#options.log.info({}, 'the Redis server keeps its state, and is fed from the log again');
  }

  async #dump(): Promise<readonly [Dump, SnapshotBase]> {
    // In an object, so that the turn does not wait for it: a primary's copy needs commits, and a failure is no death.
    const { dumped } = await this.#inTurn(async () => {
      const role = this.#role;
      if (role instanceof Primary) return { dumped: role.dump(() => this.#base!) };
      const base = this.#wholeBase;
      if (base === null || !this.isNamed) return { dumped: Promise.reject(new Error('the log has no commands yet')) };
      const dumped = Dump.begin(this.control, role.position.offset).then((dump) => [dump, base] as const);
      await dumped.catch(() => {}); // nothing is fed before the server has forked
      return { dumped };
    });
    return await dumped;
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
        const result = this.#death === null ? await work() : null;
        if (this.#death === null) return result as T;
      } catch (cause) {
        this.#die(cause);
      }
      this.#role.close();
      throw this.#death;
    });
    this.#turn = turn.catch(() => {});
    return turn;
  }

  /** A server that dies over the log may do so again. The worker then gives up, and does not start one after the other (R33). */
  async #applying<T>(work: Promise<T>): Promise<T> {
    try {
      return await work;
    } catch (error) {
      if (!isScriptoriumError(error)) this.#options.deaths.ofLog();
      throw error;
    }
  }

  #die(cause: unknown): void {
    if (this.#death !== null) return;
    const isFinal = isScriptoriumError(cause) && cause.code === 'CODE_MISSING';
    const message = cause instanceof Error ? cause.message : String(cause);
    const death = isFinal ? cause : new ScriptoriumError('STATE_MACHINE_FAILED', message, { cause });
    this.#end(death);
    for (const listener of this.#deathListeners) listener(death);
  }

  #end(why: ScriptoriumError): void {
    this.#death ??= why;
    this.#pulse.stop();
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
