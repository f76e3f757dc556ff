/**
 * Reads the commands that a cluster has applied, for programs that copy them elsewhere. A call that a client sent twice
 * is in the log twice. The table of sessions tells which of them took effect, as it does for state machines.
 */

import { pause } from '../../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { BOOLEAN, FUNCTION, INDEX, optionsCheck, required, SIGNAL, TEXT, TIME } from '../../../base/options.ts';
import { type Batch, type DataBlobRange, type EntryId, type Index, lastIndex, ORIGIN } from '../../../core/types.ts';
import { isRefusal } from '../../../net/rpc/connection.ts';
import { readClusterLog } from '../../../net/rpc/log-reader.ts';
import { ADDRESSES, CLUSTER_ID } from '../../../net/rpc/option-rules.ts';
import { Peers, type StatusWatch } from '../../../net/rpc/peers.ts';
import { listSnapshots, readSnapshot } from '../../../net/rpc/snapshots.ts';
import { askEach, type FoundScribe, workerIn } from '../../../net/rpc/status-queries.ts';
import { type Access, openSecurity, TLS } from '../../../net/security.ts';
import { type BuiltInEntryContext, outOfLineValueOf } from '../../../node/machine/built-in-contract.ts';
import { CrashLocation } from '../../../node/machine/crash-location.ts';
import { machinePieces, Runner } from '../../../node/machine/runner.ts';
import { machineBatch } from '../../../node/machine/tasks.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import type { Archive } from '../../archive/archive.ts';

/** A command that took effect, and its place in the log. */
export interface CommittedCommand {
  /** Its position in the log. Pass the next index as `from` to go on after it. */
  readonly index: number;
  /** The term of the leader that appended it. */
  readonly term: number;
  /** The leader's timestamp in milliseconds since 1970. It never decreases. */
  readonly timestampMillis: number;
  /** The bytes that were proposed. */
  readonly command: Uint8Array;
  /** Where its out-of-line value lies, if it has one. Only the cluster's own service can give out those bytes. */
  readonly outOfLineValue?: DataBlobRange | undefined;
}

/** The state after the entry `index`. It stands for all commands up to there. */
export interface CommittedSnapshot {
  /** The last entry that the state includes. */
  readonly index: number;
  /** The term of that entry. */
  readonly term: number;
  /** The timestamp of the entry `index`. */
  readonly timestampMillis: number;
  /** What the state machine's `snapshot` has yielded, and its `restore` takes. It can be iterated once. */
  readonly pieces: Iterable<Uint8Array>;
}

/** Options of `committedCommands`. */
export interface CommittedOptions {
  /** Id of the cluster, as in its cluster file. */
  readonly clusterId: string;
  /**
   * Directory with this reader's `tls.key`, `tls.crt` and `ca.crt`.
   * @defaultValue none: no TLS
   */
  readonly tls?: string | undefined;
  /** Scribes, as `host:port`. The other members are found through them, also later ones. */
  readonly scribes: readonly string[];
  /**
   * Index of the first entry that is wanted.
   * @defaultValue the first that the scribes still have; with `onSnapshot`, the first of all
   */
  readonly from?: number;
  /**
   * Only commands that were logged at this time or later: a Date, or milliseconds since 1970.
   * @defaultValue any time
   */
  readonly since?: number | Date;
  /**
   * Wait for new commands, and for scribes that do not answer, instead of ending at what is committed now.
   * @defaultValue false
   */
  readonly live?: boolean;
  /**
   * Called, and awaited, if commands that are wanted have been dropped and no archive gives them: at the start, or after
   * the reader has fallen far behind.
   * Replace your copy by this state; the commands after it follow. The whole snapshot is in memory meanwhile.
   * @defaultValue none: RANGE_GONE is thrown
   */
  readonly onSnapshot?: (snapshot: CommittedSnapshot) => void | Promise<void>;
  /**
   * File with the key of the cluster's archive, from which commands are read that the scribes have dropped.
   * @defaultValue none: the archive is not encrypted
   */
  readonly archiveKeyFile?: string | undefined;
  /** Ends the iteration, without an error. */
  readonly signal?: AbortSignal;
}

const checkOptions = optionsCheck<CommittedOptions>({
  clusterId: required(CLUSTER_ID),
  scribes: required(ADDRESSES),
  tls: TLS,
  from: INDEX,
  since: TIME,
  live: BOOLEAN,
  onSnapshot: FUNCTION,
  archiveKeyFile: TEXT,
  signal: SIGNAL,
});

const RETRY_MILLIS = 200;
/** A snapshot may be dropped between being listed and being read, and a connection may break. */
const ATTEMPTS = 3;

/**
 * Yields each command that took effect, once and in order, also one that an operator had skipped. It reads from the
 * scribes, and from the cluster's archive what they have dropped, so it costs the workers nothing.
 * To go on later, remember the last index and ask from the next one.
 * @example
 *   const where = { clusterId: cluster.clusterId, scribes: ['127.0.0.1:7101'] };
 *   for await (const { index, command } of committedCommands({ ...where, from: 100 })) console.log(index, command);
 * @throws RANGE_GONE if commands that are wanted have been dropped, or a restore has lost the entry before `from`; UNREACHABLE,
 * CORRUPT, FORBIDDEN, WRONG_CLUSTER, BAD_OPTION, BAD_CERTIFICATE; and what `onSnapshot` throws.
 */
export async function* committedCommands(options: CommittedOptions): AsyncGenerator<CommittedCommand, void, undefined> {
  checkOptions(options);
  const { security, release } = await openSecurity(options.tls);
  const feed = new Feed({ clusterId: options.clusterId, security: { ...security, isApplication: true } }, options);
  const close = (): void => feed.close();
  options.signal?.addEventListener('abort', close);
  try {
    yield* feed.commands();
  } finally {
    options.signal?.removeEventListener('abort', close);
    close();
    release();
  }
}

/** Where reading begins. `replacement` is the snapshot for the caller, if wanted commands are gone. */
interface Beginning {
  readonly reader: CommandReader;
  readonly replacement: CommittedSnapshot | null;
  /** What comes before the scribes' log. */
  readonly archived?: AsyncIterable<Batch>;
}

class Feed {
  readonly #access: Access;
  readonly #options: CommittedOptions;
  readonly #peers: Peers;
  readonly #scribes: StatusWatch;
  /** The first entry that is still wanted; undefined: the first that is there. */
  #from: Index | undefined;
  /** The last entry that the caller has from elsewhere, perhaps from the cluster before a restore. */
  #knownIndex: Index;
  #end: Index | undefined;
  #archive: Archive | null = null;
  /** Why the archive does not give the next command. */
  #archiveFault: string | null = null;

  constructor(access: Access, options: CommittedOptions) {
    this.#access = access;
    this.#options = options;
    this.#peers = new Peers(access);
    this.#scribes = this.#peers.watchStatus(options.scribes);
    this.#from = options.from ?? (options.onSnapshot === undefined && options.since === undefined ? undefined : 1);
    this.#knownIndex = (options.from ?? 1) - 1;
    if (options.live === true) this.#end = Number.POSITIVE_INFINITY;
  }

  close(): void {
    this.#peers.close();
    this.#archive?.close();
  }

  get #isOver(): boolean {
    return this.#options.signal?.aborted === true;
  }

  async *commands(): AsyncGenerator<CommittedCommand, void> {
    const { onSnapshot } = this.#options;
    for (let fruitless = 1; ; fruitless++) {
      const beginning = await this.#beginWithRetries();
      if (beginning === null) return;
      this.#peers.keepOnly([]);
      const { reader, replacement } = beginning;
      // A replaced copy needs all that follows, also if the scribes that answer have only an older snapshot.
      this.#from = Math.max(replacement === null ? (this.#from ?? 0) : 0, reader.last.index + 1);
      if (replacement !== null) {
        this.#knownIndex = 0;
        await onSnapshot?.(replacement);
      }
      let lost: ScriptoriumError | null = null;
      try {
        for await (const batch of this.#batches(beginning)) {
          lost = whyLost(this.#knownIndex, batch);
          if (lost !== null) throw lost;
          if (batch.configuration !== undefined) this.#scribes.learn(batch.firstIndex, batch.configuration);
          for (const command of reader.apply(batch, this.#from)) if (!this.#isOver) yield command;
          if (lastIndex(batch) >= this.#from) {
            this.#from = lastIndex(batch) + 1;
            this.#archiveFault = null;
            fruitless = 0;
          }
        }
        return;
      } catch (error) {
        const mayBeginAgain = lost === null && (onSnapshot !== undefined || fruitless < ATTEMPTS);
        if (!isScriptoriumError(error) || error.code !== 'RANGE_GONE' || !mayBeginAgain) throw error;
      }
    }
  }

  async *#batches({ reader, archived }: Beginning): AsyncGenerator<Batch, void> {
    try {
      for await (const batch of archived ?? []) {
        if (this.#isOver) return;
        yield batch;
      }
    } catch (error) {
      if (this.#isOver) return;
      if (!isScriptoriumError(error)) throw error;
      this.#archiveFault = error.message;
      throw new ScriptoriumError('RANGE_GONE', `the archive fails after entry ${reader.last.index}: ${error.message}`);
    }
    const end = { until: this.#end ?? 0, signal: this.#options.signal };
    yield* readClusterLog(this.#access, this.#scribes.addresses, reader.last, end);
  }

  /** State hashes follow the last command. Null unless the snapshot shows that it covers no command from the entry `from` on. */
  async #beginAfter(snapshot: Snapshot, scribes: readonly string[], from: Index): Promise<Beginning | null> {
    const { since, signal } = this.#options;
    const reader = new CommandReader(Number(since ?? 0));
    try {
      await reader.restore(snapshot, readSnapshot(this.#access, scribes, snapshot, signal), false);
    } catch (error) {
      if (isScriptoriumError(error)) return null; // the archive or a newer snapshot may do
      throw error;
    }
    return reader.lastCommandIndex < from ? { reader, replacement: null } : null;
  }

  /** Null if the archive does not have the entry `from`, or cannot be read. */
  async #beginInArchive(url: string, from: Index): Promise<Beginning | null> {
    const { since, signal, archiveKeyFile: keyFile, clusterId } = this.#options;
    const sinceMillis = Number(since ?? 0);
    // The package's main entry point has this file, and a program without an archive must not pay for loading one.
    const { openArchive } = await import('../archive/open.ts');
    const { historyFrom } = await import('../archive/history.ts');
    try {
      this.#archive ??= await openArchive({ url, keyFile, clusterId });
      const { start, batches } = await historyFrom(this.#archive, from, sinceMillis, signal);
      const reader = new CommandReader(sinceMillis);
      if (start !== null) await reader.restore(start.snapshot, start.blocks(), false);
      return { reader, replacement: null, archived: batches() };
    } catch (error) {
      if (!isScriptoriumError(error)) throw error;
      this.#archiveFault = error.message;
      return null;
    }
  }

  /** Null if the feed was aborted. A live feed waits for scribes however long it takes. */
  async #beginWithRetries(): Promise<Beginning | null> {
    for (let attempt = 1; !this.#isOver; attempt++) {
      try {
        const beginning = await this.#begin();
        return this.#isOver ? null : beginning;
      } catch (error) {
        if (this.#isOver) break;
        if (!isScriptoriumError(error) || this.#scribes.refusal !== null) throw error;
        const isFinal = ['RANGE_GONE', 'BAD_SNAPSHOT', 'FORBIDDEN'].includes(error.code);
        if (attempt >= ATTEMPTS && (isFinal || this.#options.live !== true)) throw error;
        if (!isFinal && this.#options.live === true) attempt = 0;
        await pause(RETRY_MILLIS);
      }
    }
    return null;
  }

  async #begin(): Promise<Beginning> {
    const { since, signal, onSnapshot } = this.#options;
    await this.#scribes.poll();
    const { answers } = this.#scribes;
    const [furthest] = answers;
    if (furthest === undefined) throw this.#scribes.silence;
    this.#end ??= await acknowledgedIndex(this.#access, answers);
    const { logStart } = furthest.status;
    const from = this.#from ?? logStart.index + 1;
    const reader = new CommandReader(Number(since ?? 0));
    if (logStart.index === 0) return { reader, replacement: null };
    const scribes = answers.map(({ address }) => address);
    const snapshots = (await listSnapshots(this.#access, scribes, signal)).map(({ snapshot }) => snapshot);
    // The sessions in a snapshot tell which of the following calls are repeats. A scribe that lags is of no use alone.
    const current = answers.filter(({ status }) => status.commitIndex >= logStart.index);
    const earliest = Math.min(...current.map(({ status }) => status.logStart.index));
    const before = snapshots.find(
      ({ id, timestampMillis }) => id.index >= earliest && (id.index < from || timestampMillis < Number(since ?? 0)),
    );
    if (before === undefined && earliest === 0) return { reader, replacement: null };
    const oldest = snapshots.findLast(({ id }) => id.index >= earliest);
    if (before === undefined && oldest !== undefined && from > 1) {
      const caughtUp = await this.#beginAfter(oldest, scribes, from);
      if (caughtUp !== null) return caughtUp;
    }
    const url = furthest.status.configuration.archive?.url;
    // Who names no place wants a copy of the state, and a snapshot is the short way to that.
    const wantsCommands = from > 1 || this.#options.from !== undefined || since !== undefined;
    if (before === undefined && url !== undefined && wantsCommands && this.#archiveFault === null) {
      const archived = await this.#beginInArchive(url, from);
      if (archived !== null) return archived;
    }
    const snapshot = before ?? (onSnapshot === undefined ? undefined : snapshots[0]);
    if (snapshot === undefined) {
      const wanted = since === undefined ? `entry ${from}` : `commands since ${new Date(since).toISOString()}`;
      const remedy = 'pass `onSnapshot` to begin again from a snapshot';
      const archive = this.#archiveFault === null ? '' : `, and the archive does not help (${this.#archiveFault})`;
      throw new ScriptoriumError(
        'RANGE_GONE',
        `the log starts after entry ${earliest}, without ${wanted}${archive}; ${remedy}`,
      );
    }
    const blocks = await reader.restore(snapshot, readSnapshot(this.#access, scribes, snapshot, signal), !before);
    const { id, timestampMillis } = snapshot;
    return { reader, replacement: before ? null : { ...id, timestampMillis, pieces: machinePieces(consumed(blocks)) } };
  }
}

/** An index that a restore has jumped over was given out in another history, whose commands the caller's copy has. */
function whyLost(index: Index, { restored, firstIndex }: Batch): ScriptoriumError | null {
  if (restored === undefined || index <= restored.lastIndex || index >= firstIndex) return null;
  return new ScriptoriumError(
    'RANGE_GONE',
    `the cluster was restored up to entry ${restored.lastIndex}, so entry ${index} is lost; undo what you have read after that and go on from ${restored.lastIndex + 1}, or begin again`,
  );
}

/** Scribes hear of a commit a heartbeat later, so the leader is asked too: what it has acknowledged must be read. */
async function acknowledgedIndex(access: Access, answers: readonly FoundScribe[]): Promise<Index> {
  const statuses = answers.map(({ status }) => status).sort((one, other) => other.term - one.term);
  const leader = statuses.find((status) => status.leader !== null)?.leader;
  const [asked] = await askEach(leader ? [leader.address] : [], access);
  // Where another cluster answers, the leader is gone. One that turns this reader away may have acknowledged more.
  if (isRefusal(asked?.refusal) && asked.refusal.code !== 'WRONG_CLUSTER') throw asked.refusal;
  const led = asked && workerIn(asked);
  return Math.max(led?.commitIndex ?? 0, ...statuses.map(({ commitIndex }) => commitIndex));
}

/** Lets go of each block when it has been read. */
function* consumed(blocks: Uint8Array[]): Generator<Uint8Array, void> {
  for (let block = blocks.shift(); block !== undefined; block = blocks.shift()) yield block;
}

/**
 * Runs the code that workers run around a state machine. Its state machine only collects the commands that are wanted.
 */
class CommandReader {
  #from: Index = 0;
  readonly #sinceMillis: number;
  #commands: CommittedCommand[] = [];
  #runner = this.#newRunner();
  #last: EntryId = ORIGIN;
  #runs = 0;

  constructor(sinceMillis: number) {
    this.#sinceMillis = sinceMillis;
  }

  get last(): EntryId {
    return this.#last;
  }

  get lastCommandIndex(): Index {
    return this.#runner.lastCommandIndex;
  }

  /** Reads as many blocks of the snapshot as it takes to know all sessions, or all of them. Resolves with these. */
  async restore(snapshot: Snapshot, source: AsyncIterable<Uint8Array>, isWhole: boolean): Promise<Uint8Array[]> {
    const blocks: Uint8Array[] = [];
    for await (const block of source) {
      blocks.push(new Uint8Array(block));
      const isPowerOfTwo = (blocks.length & (blocks.length - 1)) === 0;
      if ((isWhole || !isPowerOfTwo) && blocks.length < snapshot.blocks) continue;
      if (!this.#knowsSessions(snapshot.id.index, blocks)) continue;
      this.#last = snapshot.id;
      return blocks;
    }
    throw new ScriptoriumError('BAD_SNAPSHOT', `the snapshot up to entry ${snapshot.id.index} cannot be read`);
  }

  /** Returns the commands of the batch that took effect, from the entry `from` on. */
  apply(batch: Batch, from: Index): readonly CommittedCommand[] {
    this.#from = from;
    this.#commands = [];
    const { section, ...place } = machineBatch(batch, false);
    const bytes = section ?? new Uint8Array(0);
    const batches = [{ ...place, sectionBytes: section?.length ?? null }];
    this.#runner.apply({ kind: 'apply', run: ++this.#runs, batches, bytes });
    this.#last = { index: lastIndex(batch), term: batch.term };
    return this.#commands;
  }

  #newRunner(): Runner {
    const apply = (command: Uint8Array, place: BuiltInEntryContext): undefined => {
      if (place.index >= this.#from && place.timestampMillis >= this.#sinceMillis)
        this.#commands.push({
          index: place.index,
          term: place.term,
          timestampMillis: place.timestampMillis,
          ...(place.body && { outOfLineValue: outOfLineValueOf(place) }),
          command: new Uint8Array(command),
        });
    };
    return new Runner({ apply, read: () => new Uint8Array(0) }, new CrashLocation());
  }

  #knowsSessions(index: number, blocks: readonly Uint8Array[]): boolean {
    this.#runner = this.#newRunner();
    try {
      this.#runner.restoreSessions(index, blocks);
      return true;
    } catch {
      return false; // these blocks end within the sessions
    }
  }
}
