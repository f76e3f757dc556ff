/**
 * The change feed: `committedCommands` yields the commands that a cluster has applied, for programs that copy them
 * elsewhere. It runs in the caller's process, and reads from the scribes and the archive.
 *
 * Reading the log is not enough. A call that a client has retried can be in the log twice, and only one of the two
 * entries takes effect. Workers detect such repeats with their table of client sessions, and the feed does the same
 * (see `CommandReader`). To start in the middle of the log, the feed must first load that table from a snapshot.
 *
 * The class `Feed` chooses the starting point. It chooses again if the scribes drop entries that the feed still needs.
 */

import { pause } from '../../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { ANYTHING, BOOLEAN, FUNCTION, INDEX, optionsCheck, SIGNAL, TEXT, TIME } from '../../../base/options.ts';
import { compactCopyOf } from '../../../base/unpinned.ts';
import { type Batch, type DataBlobRange, type EntryId, type Index, lastIndex, ORIGIN } from '../../../core/types.ts';
import { readClusterLog, whyAbsenceIsUnproven } from '../../../net/rpc/log-reader.ts';
import { ADDRESSES, CLUSTER_ID, SHARD } from '../../../net/rpc/option-rules.ts';
import { Peers, type StatusWatch } from '../../../net/rpc/peers.ts';
import { isRefusal } from '../../../net/rpc/server-refusal.ts';
import { listSnapshots, readSnapshot } from '../../../net/rpc/snapshots.ts';
import { askEach, type FoundScribe, workerIn } from '../../../net/rpc/status-queries.ts';
import { type Access, openSecurity, type Security, TLS } from '../../../net/security.ts';
import { type BuiltInEntryContext, outOfLineValueOf } from '../../../node/machine/built-in-contract.ts';
import { CrashLocation } from '../../../node/machine/crash-location.ts';
import { machinePieces, Runner } from '../../../node/machine/runner.ts';
import { machineBatch } from '../../../node/machine/tasks.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import type { Archive } from '../../archive/archive.ts';

/** A command that took effect, and its place in the log. */
export interface CommittedCommand {
  /** The command's position in the log. To continue after this command, pass `index + 1` as `from`. */
  readonly index: number;
  /** The term of the leader that appended it. */
  readonly term: number;
  /** The leader's timestamp in milliseconds since 1970. It never decreases. */
  readonly timestampMillis: number;
  /** The bytes that were proposed. */
  readonly command: Uint8Array;
  /**
   * Where the command's out-of-line value is stored, if it has one. The feed does not give the value's bytes; only the
   * service that stored them can read them.
   */
  readonly outOfLineValue?: DataBlobRange | undefined;
}

/** The state after the entry `index`. It replaces all commands up to that entry. */
export interface CommittedSnapshot {
  /** The last entry that the state includes. */
  readonly index: number;
  /** The term of that entry. */
  readonly term: number;
  /** The timestamp of the entry `index`. */
  readonly timestampMillis: number;
  /**
   * The pieces that the state machine's `snapshot` has yielded, in the form that its `restore` takes. They can be
   * iterated only once.
   */
  readonly pieces: Iterable<Uint8Array>;
}

/** Options of `committedCommands`. */
export interface CommittedOptions {
  /**
   * Addresses of the nodes or scribes, as `host:port`. One of them must answer when the feed starts, even with `live`.
   * @defaultValue none: give `clusterId` and `scribes`
   */
  readonly peers?: readonly string[] | undefined;
  /**
   * With `peers`: the cluster's secret, in place of `tls`.
   * @defaultValue none
   */
  readonly secret?: string | Uint8Array | undefined;
  /**
   * The old secret, while the cluster changes over to `secret`.
   * @defaultValue none
   */
  readonly previousSecret?: string | Uint8Array | undefined;
  /**
   * Id of the cluster. The feed refuses any other cluster.
   * @defaultValue the cluster of `peers`
   */
  readonly clusterId?: string | undefined;
  /**
   * The shard of a named machine whose commands are wanted, such as `billing` or `seats/3`. Each shard has its own
   * indexes.
   * @defaultValue shard 0, which runs the option `machine`
   */
  readonly shard?: string | undefined;
  /**
   * The number of the shard, for a caller that knows the number and gives no `shard`.
   * @internal
   */
  readonly shardNumber?: number | undefined;
  /**
   * Directory with this reader's `tls.key`, `tls.crt` and `ca.crt`.
   * @defaultValue none: no TLS
   */
  readonly tls?: string | undefined;
  /**
   * With `clusterId`, in place of `peers`: addresses of some scribes, as `host:port`. The feed finds the other members
   * through them, including members that are added later.
   * @defaultValue none: give `peers`
   */
  readonly scribes?: readonly string[] | undefined;
  /**
   * Index of the first entry that is wanted.
   * @defaultValue the first entry that the scribes still have; with `onSnapshot` or `since`, the first entry of the log
   */
  readonly from?: number;
  /**
   * Only commands that were logged at this time or later: a Date, or milliseconds since 1970.
   * @defaultValue any time
   */
  readonly since?: number | Date;
  /**
   * If true, the feed keeps waiting for new commands, and for scribes that do not answer. If false, the feed ends after
   * the commands that were committed when it started.
   * @defaultValue false
   */
  readonly live?: boolean;
  /**
   * Called, and awaited, if wanted commands have been dropped from the log and cannot be read from an archive. That can
   * happen at the start, or when the reader has fallen far behind. Replace your copy of the data with `snapshot`. The
   * feed then continues with the commands after the snapshot. The whole snapshot is in memory during the call.
   * @defaultValue none: RANGE_GONE is thrown
   */
  readonly onSnapshot?: (snapshot: CommittedSnapshot) => void | Promise<void>;
  /**
   * File with the encryption key of the cluster's archive. The feed reads the archive for commands that the scribes
   * have dropped.
   * @defaultValue none: the archive is not encrypted
   */
  readonly archiveKeyFile?: string | undefined;
  /** Ends the iteration, without an error. */
  readonly signal?: AbortSignal;
}

/** The options of a feed whose cluster has been found. */
type FeedOptions = CommittedOptions & { readonly clusterId: string; readonly scribes: readonly string[] };

const checkOptions = optionsCheck<CommittedOptions>({
  peers: ADDRESSES,
  secret: ANYTHING, // `Secret.from` checks it; a rule's error message would reveal the secret
  previousSecret: ANYTHING,
  clusterId: CLUSTER_ID,
  shard: TEXT,
  shardNumber: SHARD,
  scribes: ADDRESSES,
  tls: TLS,
  from: INDEX,
  since: TIME,
  live: BOOLEAN,
  onSnapshot: FUNCTION,
  archiveKeyFile: TEXT,
  signal: SIGNAL,
});

const RETRY_MILLIS = 200;
/** The extra pause before the next attempt if too few scribes have answered. A distant scribe may still be connecting. */
const SLOW_SCRIBE_MILLIS = 1000;
/**
 * How many times to try to start reading. An attempt can fail because a connection breaks, or because a snapshot is
 * dropped after it was listed.
 */
const ATTEMPTS = 3;

const badOption = (message: string): ScriptoriumError => new ScriptoriumError('BAD_OPTION', message);

/** Throws BAD_OPTION if an option is malformed, or does not go with the other options. */
export function checkFeedOptions(options: CommittedOptions): void {
  checkOptions(options);
  const { peers, scribes, secret, previousSecret, tls } = options;
  if (peers !== undefined && scribes !== undefined) throw badOption('peers: give either peers or scribes, not both');
  if (secret !== undefined && tls !== undefined) throw badOption('secret: give either secret or tls, not both');
  if (secret !== undefined && peers === undefined) throw badOption('secret: it requires peers');
  if (previousSecret !== undefined && secret === undefined) throw badOption('previousSecret: it requires secret');
}

/** Implements the public function of this name (src/committed-commands.ts) for a caller who gives no `peers`. */
export async function* committedCommands(options: CommittedOptions): AsyncGenerator<CommittedCommand, void, undefined> {
  checkFeedOptions(options);
  const { clusterId, scribes } = options;
  if (clusterId === undefined || scribes === undefined)
    throw badOption('peers: it is missing; give peers, or both clusterId and scribes');
  const { security, release } = await openSecurity(options.tls);
  try {
    yield* readFeed({ ...options, clusterId, scribes }, security);
  } finally {
    release();
  }
}

/** Yields the commands of a cluster whose id and scribes are known. */
export async function* readFeed(options: FeedOptions, security: Security): AsyncGenerator<CommittedCommand, void> {
  const cluster = { clusterId: options.clusterId, security: { ...security, isApplication: true } };
  let feed: Feed | undefined;
  const close = (): void => feed?.close();
  options.signal?.addEventListener('abort', close);
  try {
    const shard = options.shard === undefined ? options.shardNumber : await numberOf(options.shard, cluster, options);
    if (options.signal?.aborted === true) return;
    feed = new Feed({ ...cluster, shard }, options);
    yield* feed.commands();
  } finally {
    options.signal?.removeEventListener('abort', close);
    close();
  }
}

/** Asks the scribes for the number of the shard `name`. A live feed waits for scribes until it is aborted. */
async function numberOf(name: string, cluster: Access, options: FeedOptions): Promise<number | undefined> {
  const { findShard } = await import('./shard-contacts.ts');
  const { scribes, live, signal } = options;
  for (let attempt = 1; !signal?.aborted; attempt++) {
    try {
      return (await findShard({ ...cluster, scribes, workers: [] }, name)).shard;
    } catch (error) {
      if (signal?.aborted) break;
      const isSilence = isScriptoriumError(error) && error.code === 'UNREACHABLE';
      if (!isSilence || (live !== true && attempt === ATTEMPTS)) throw error;
    }
    await pause(RETRY_MILLIS);
  }
  return undefined;
}

/** The point at which the feed starts reading. */
interface Beginning {
  /** A reader that has the table of client sessions as of the entry `reader.last`. Reading starts after that entry. */
  readonly reader: CommandReader;
  /** The snapshot to pass to `onSnapshot` if wanted commands were dropped; otherwise null. */
  readonly replacement: CommittedSnapshot | null;
  /** Batches from the archive, which are read before the scribes' log. */
  readonly archived?: AsyncIterable<Batch>;
}

class Feed {
  readonly #access: Access;
  readonly #options: CommittedOptions;
  readonly #peers: Peers;
  readonly #scribes: StatusWatch;
  /** The first entry that the caller still wants. Undefined means the first entry that the scribes have. */
  #from: Index | undefined;
  /**
   * The last entry that the caller had read before this feed started. If the cluster was restored since then, this
   * entry may be lost, and the feed then throws (see `whyLost`).
   */
  #knownIndex: Index;
  /** The last entry to read: the commit index at the start, or infinity for a live feed. Undefined until known. */
  #end: Index | undefined;
  #archive: Archive | null = null;
  /** Why reading the archive has failed, or null. While this is set, the archive is not tried again. */
  #archiveFault: string | null = null;

  constructor(access: Access, options: FeedOptions) {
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

  get #isAborted(): boolean {
    return this.#options.signal?.aborted === true;
  }

  /** Yields the commands. If entries are dropped before they were read, it finds a new starting point. */
  async *commands(): AsyncGenerator<CommittedCommand, void> {
    const { onSnapshot } = this.#options;
    for (let attemptsWithoutProgress = 1; ; attemptsWithoutProgress++) {
      const beginning = await this.#beginWithRetries();
      if (beginning === null) return;
      this.#peers.keepOnly([]);
      const { reader, replacement } = beginning;
      // After `onSnapshot`, continue right after the snapshot, even if some commands are then yielded again. The caller
      // needs those commands again, because the snapshot replaces the caller's data.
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
          for (const command of reader.apply(batch, this.#from))
            if (!this.#isAborted) yield { ...command, command: compactCopyOf(command.command) };
          if (lastIndex(batch) >= this.#from) {
            this.#from = lastIndex(batch) + 1;
            this.#archiveFault = null;
            attemptsWithoutProgress = 0;
          }
        }
        return;
      } catch (error) {
        const mayBeginAgain = lost === null && (onSnapshot !== undefined || attemptsWithoutProgress < ATTEMPTS);
        if (!isScriptoriumError(error) || error.code !== 'RANGE_GONE' || !mayBeginAgain) throw error;
      }
    }
  }

  /** Yields the batches from the archive, if any, and then those from the scribes. */
  async *#batches({ reader, archived }: Beginning): AsyncGenerator<Batch, void> {
    try {
      for await (const batch of archived ?? []) {
        if (this.#isAborted) return;
        yield batch;
      }
    } catch (error) {
      if (this.#isAborted) return;
      if (!isScriptoriumError(error)) throw error;
      this.#archiveFault = error.message;
      throw new ScriptoriumError(
        'RANGE_GONE',
        `cannot read the archive after entry ${reader.last.index}: ${error.message}`,
      );
    }
    const end = { until: this.#end ?? 0, signal: this.#options.signal };
    yield* readClusterLog(this.#access, this.#scribes.addresses, reader.last, end);
  }

  /**
   * Tries to start from a snapshot that already includes the entry `from`. This skips the entries from `from` up to the
   * snapshot's last entry, which is harmless if none of them is a command. Returns null if one of them may be a
   * command, or if the snapshot cannot be read.
   */
  async #beginAfter(snapshot: Snapshot, scribes: readonly string[], from: Index): Promise<Beginning | null> {
    const { since, signal } = this.#options;
    const reader = new CommandReader(Number(since ?? 0));
    try {
      await reader.restore(snapshot, readSnapshot(this.#access, scribes, snapshot, signal), false);
    } catch (error) {
      if (isScriptoriumError(error)) return null; // `#begin` can still try the archive or a newer snapshot
      throw error;
    }
    return reader.lastCommandIndex < from ? { reader, replacement: null } : null;
  }

  /** Tries to start from the archive. Returns null if it does not have the entry `from`, or cannot be read. */
  async #beginInArchive(url: string, from: Index): Promise<Beginning | null> {
    const { since, signal, archiveKeyFile: keyFile } = this.#options;
    const { clusterId, shard } = this.#access;
    const sinceMillis = Number(since ?? 0);
    // Load the archive code lazily: the package's entry point imports this file, and most programs use no archive.
    const { openArchive } = await import('../archive/open.ts');
    const { historyFrom } = await import('../archive/history.ts');
    try {
      this.#archive ??= await openArchive({ url, keyFile, clusterId, shard });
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

  /** Calls `#begin` with retries. Returns null if the feed was aborted. A live feed waits for scribes without limit. */
  async #beginWithRetries(): Promise<Beginning | null> {
    for (let attempt = 1; !this.#isAborted; attempt++) {
      try {
        const beginning = await this.#begin();
        return this.#isAborted ? null : beginning;
      } catch (error) {
        if (this.#isAborted) break;
        if (!isScriptoriumError(error) || this.#scribes.refusal !== null) throw error;
        const isFinal = ['RANGE_GONE', 'BAD_SNAPSHOT', 'FORBIDDEN'].includes(error.code);
        if (attempt >= ATTEMPTS && (isFinal || this.#options.live !== true)) throw error;
        if (!isFinal && this.#options.live === true) attempt = 0;
        await pause(RETRY_MILLIS);
      }
    }
    return null;
  }

  /**
   * Chooses the starting point. In order of preference, that is:
   * 1. a snapshot before the first wanted entry, or the start of the log;
   * 2. a later snapshot, if starting there skips no command;
   * 3. the archive;
   * 4. the newest snapshot, which is then passed to `onSnapshot`.
   *
   * Throws RANGE_GONE if none of these is possible. Throws UNREACHABLE, instead of giving up wanted commands, if so many
   * scribes are silent that the cluster may still keep those commands.
   */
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
    // Find how far back the scribes' logs reach without a gap. A lagging scribe counts only if its committed entries
    // reach the start of the `furthest` scribe's log.
    const current = answers.filter(({ status }) => status.commitIndex >= logStart.index);
    const earliest = Math.min(...current.map(({ status }) => status.logStart.index));
    // Find the newest snapshot that lies before the wanted commands, but not before `earliest`.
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
    // A caller that gives neither `from` nor `since` only wants a copy of the state. A snapshot gives that faster than
    // the archive.
    const wantsCommands = from > 1 || this.#options.from !== undefined || since !== undefined;
    if (before === undefined && url !== undefined && wantsCommands && this.#archiveFault === null) {
      const archived = await this.#beginInArchive(url, from);
      if (archived !== null) return archived;
    }
    const doubt = before === undefined && wantsCommands ? whyAbsenceIsUnproven(this.#scribes) : null;
    if (doubt !== null) {
      await pause(SLOW_SCRIBE_MILLIS);
      throw doubt;
    }
    const snapshot = before ?? (onSnapshot === undefined ? undefined : snapshots[0]);
    if (snapshot === undefined) {
      const wanted = since === undefined ? `entry ${from}` : `commands since ${new Date(since).toISOString()}`;
      const remedy = 'pass `onSnapshot` to restart from a snapshot';
      const archive = this.#archiveFault === null ? '' : `, and the archive does not help (${this.#archiveFault})`;
      throw new ScriptoriumError(
        'RANGE_GONE',
        `the log starts after entry ${earliest}, so it no longer has ${wanted}${archive}; ${remedy}`,
      );
    }
    const blocks = await reader.restore(snapshot, readSnapshot(this.#access, scribes, snapshot, signal), !before);
    const { id, timestampMillis } = snapshot;
    return { reader, replacement: before ? null : { ...id, timestampMillis, pieces: machinePieces(consumed(blocks)) } };
  }
}

/**
 * Returns an error if `batch` marks a restore of the cluster that has lost the entry `index`; otherwise null. `index`
 * is the last entry that the feed's caller has read.
 *
 * After its last restored entry, a restored cluster skips the indexes that the old cluster may have used. If `index` is
 * among the skipped indexes, the caller has read entries from the old cluster that the restored history lacks.
 */
function whyLost(index: Index, { restored, firstIndex }: Batch): ScriptoriumError | null {
  if (restored === undefined || index <= restored.lastIndex || index >= firstIndex) return null;
  return new ScriptoriumError(
    'RANGE_GONE',
    `the cluster was restored up to entry ${restored.lastIndex}, so entry ${index} is lost; undo all that you have read after entry ${restored.lastIndex} and continue from entry ${restored.lastIndex + 1}, or start over`,
  );
}

/**
 * Returns an index that covers every write acknowledged so far. Scribes learn of a commit up to a heartbeat later than
 * the leader, so the leader is queried too.
 */
async function acknowledgedIndex(access: Access, answers: readonly FoundScribe[]): Promise<Index> {
  const statuses = answers.map(({ status }) => status).sort((one, other) => other.term - one.term);
  const leader = statuses.find((status) => status.leader !== null)?.leader;
  const [asked] = await askEach(leader ? [leader.address] : [], access);
  // If the leader refuses to answer this reader, throw: the leader may have acknowledged more than the scribes know.
  // WRONG_CLUSTER is the exception. It means that another cluster's server has the address, so the leader is gone.
  if (isRefusal(asked?.refusal) && asked.refusal.code !== 'WRONG_CLUSTER') throw asked.refusal;
  const led = asked && workerIn(asked);
  return Math.max(led?.commitIndex ?? 0, ...statuses.map(({ commitIndex }) => commitIndex));
}

/** Yields the blocks and removes each from the array, so that its memory can be freed once it has been read. */
function* consumed(blocks: Uint8Array[]): Generator<Uint8Array, void> {
  for (let block = blocks.shift(); block !== undefined; block = blocks.shift()) yield block;
}

/**
 * Filters repeated calls out of the log. It uses `Runner`, the code with which a worker tracks sessions and calls its
 * state machine. The state machine here only collects the commands that it is called with.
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

  /**
   * Loads the table of sessions from the start of a snapshot, and returns the blocks that were read.
   *
   * @param isWhole If true, all blocks are read. If false, reading stops as soon as the table can be decoded. The
   * table's length is not known in advance, so decoding is tried after 1, 2, 4, 8 … blocks.
   */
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

  /** Tries to load the table of sessions from `blocks` into a new runner, and returns whether that succeeded. */
  #knowsSessions(index: number, blocks: readonly Uint8Array[]): boolean {
    this.#runner = this.#newRunner();
    try {
      this.#runner.restoreSessions(index, blocks);
      return true;
    } catch {
      return false; // the table of sessions continues in later blocks
    }
  }
}
