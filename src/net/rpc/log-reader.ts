/**
 * Reads the log from scribes over the network, for tools, change feeds and the archive.
 *
 * `readScribeLog` reads one scribe's log. `readClusterLog` reads the committed log, and moves to another scribe when
 * one fails or lags. Each request names the index and term of the last entry that was read, and the scribe checks that
 * its log has that entry (R6). So the result has no gaps or repeats, even if it comes from several scribes. A scribe
 * keeps the entries that a connected reader still needs, unless the reader falls too far behind.
 */

import { pause, setStallAwareTimeout, systemClock } from '../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { silentLogger } from '../../base/log.ts';
import { PeriodicTask } from '../../base/periodic-task.ts';
import type { Message, PeerKey, Read, ReadReply } from '../../core/messages.ts';
import { isMember } from '../../core/quorum.ts';
import { type Batch, type EntryId, type Index, lastIndex, ORIGIN } from '../../core/types.ts';
import { callerKey } from '../links/client-limits.ts';
import { Links } from '../links/links.ts';
import { LOG_READER } from '../links/permission.ts';
import { selectTransport } from '../links/transport/select.ts';
import type { Transport } from '../links/transport/transport.ts';
import type { Access } from '../security.ts';
import type { ScribeStatus } from '../status/status.ts';
import { answersForAbsence } from './objects.ts';
import { askQuorum, Peers, type StatusWatch } from './peers.ts';

/** The pause before asking again when a scribe is temporarily unable to read. */
const PAUSE_MILLIS = 20;
/** The pause between polls at the end of the log. It doubles from `min` to `max` while no new entries come. */
const WAIT_MILLIS = { min: 5, max: 100 };
/** The reader abandons a scribe that takes this long to deliver entries that another scribe has. */
const STALL_MILLIS = 1000;
const RETRY_MILLIS = 100;
/** Reading fails after this long without progress, unless the reader follows the log forever (`ReadingEnd.until`). */
const GIVE_UP_MILLIS = 15_000;
/**
 * If all scribes that answer have dropped the next entry, a silent scribe may still have it. The reader waits this long
 * for the silent scribes, provided that they are too few to be a commit quorum (see `whyAbsenceIsUnproven`). It must not
 * wait for them without limit: one dead scribe would then stop the archive and every feed that has fallen behind.
 */
const GONE_MILLIS = 2000;
/** The bytes that one request asks for. On a busy scribe every request has to queue, so few large ones are faster. */
const READ_BYTES = 4 * 1024 * 1024;
/** The bytes that a throttled request asks for (see `isThrottled`) if the round trip is short. */
const THROTTLED_READ_BYTES = 128 * 1024;
/**
 * A throttled request asks for THROTTLED_READ_BYTES per THROTTLED_MILLIS of round-trip time: 128 KiB at 2 ms, and
 * 640 KiB at 10 ms. A distant scribe thus gives about the same throughput as a near one.
 */
const THROTTLED_MILLIS = 2;
const LINK_MILLIS = 4000;
/** The pause between two reads that only renew a hold. A hold expires after a minute. */
const RENEW_MILLIS = 10_000;
/** How long to wait for a connected scribe's answer. This can be long, since a dead connection fails sooner anyway. */
const ANSWER_MILLIS = 60_000;

export interface LogReaderOptions extends Access {
  /** Address of the scribe, `host:port`. */
  readonly address: string;
  /** Reading starts after this entry. By default, it starts at the first entry. */
  readonly after?: EntryId;
  /** Called before each request. If it returns true, the request is small, so that it does not keep a server busy. */
  readonly isThrottled?: () => boolean;
  /**
   * Whether bulk batches must arrive with their content (part of an out-of-line value). If false, they may
   * arrive as stubs, which lack it. The default is true for `readScribeLog`, and false for `readClusterLog`.
   */
  readonly withBulk?: boolean;
}

/**
 * Yields the batches of one scribe's durable log, in order. The newest batches may not be committed. Throws RANGE_GONE
 * if the next entries were dropped, CORRUPT if the scribe cannot read them, and BEYOND_TAIL if its log lacks the entry
 * `after`.
 */
export async function* readScribeLog(options: LogReaderOptions): AsyncGenerator<Batch, void, undefined> {
  const link = await ReadLink.open({ withBulk: true, ...options });
  try {
    let prev = options.after ?? ORIGIN;
    let next = link.read(1, prev);
    for (let request = 2; ; request += 1) {
      const reply = await next;
      if (reply.outcome !== 'entries' && reply.outcome !== 'unable')
        throw refusal(reply.outcome, options.address, prev.index);
      const last = reply.batches.at(-1);
      if (last !== undefined) prev = { index: lastIndex(last), term: last.term };
      else if (reply.outcome === 'entries') return;
      else await pause(PAUSE_MILLIS);
      next = link.read(request, prev); // Prefetch while the caller uses these batches.
      next.catch(() => {}); // The error is thrown when `next` is awaited.
      yield* reply.batches;
    }
  } finally {
    await link.close();
  }
}

/**
 * Calls `use` while all scribes keep the log after the entry `after`, and the snapshot that ends there. An ordinary
 * reader holds only what it has yet to read, on one scribe, and only while it keeps reading. That is too little for a
 * caller that reads twice, or does other slow work in between. This function is itself a reader that never moves on,
 * so the scribes limit its hold like any other (node/scribe/retention/plan.ts).
 *
 * A scribe ignores a hold on entries that it has dropped. Such a scribe is asked to keep what it still has.
 */
export async function withHeldHistory<T>(
  access: Access,
  addresses: readonly string[],
  after: EntryId,
  use: () => Promise<T>,
): Promise<T> {
  const ending = new AbortController();
  const scribes = addresses.map((address) => ({ address, after, link: null as Promise<ReadLink> | null }));
  const hold = async (scribe: (typeof scribes)[number]): Promise<void> => {
    const options = { ...access, address: scribe.address, isThrottled: () => true };
    const opening = scribe.link ?? ReadLink.open(options, ending.signal);
    scribe.link = opening;
    try {
      for (;;) {
        const { outcome, hint } = await (await opening).read(1, scribe.after);
        if (outcome !== 'gone' || hint.index <= scribe.after.index) return;
        scribe.after = hint;
      }
    } catch (error) {
      scribe.link = null;
      await (await opening).close();
      throw error;
    }
  };
  const holdAll = async (): Promise<void> => void (await askQuorum(scribes, 1, hold));
  await holdAll();
  const renewal = new PeriodicTask(RENEW_MILLIS, holdAll, () => {});
  try {
    return await use();
  } finally {
    renewal.stop();
    ending.abort();
  }
}

function refusal(outcome: 'gone' | 'unknown' | 'conflict', address: string, index: number): ScriptoriumError {
  const scribe = `the scribe at ${address}`;
  if (outcome === 'gone')
    return new ScriptoriumError('RANGE_GONE', `${scribe} has dropped the entries after entry ${index}`);
  if (outcome === 'unknown')
    return new ScriptoriumError('CORRUPT', `${scribe} cannot read the entries after entry ${index}`);
  return new ScriptoriumError('BEYOND_TAIL', `${scribe} does not hold entry ${index}`);
}

export interface ReadingEnd {
  /**
   * Reading ends after the batch that contains this index. The reader waits until that batch is committed.
   * With Infinity, the reader follows the log forever, and never gives up on silent scribes. The default is the highest
   * commit index that a scribe reports when the reading starts.
   */
  readonly until?: Index;
  /** Ends the reading, without an error. */
  readonly signal?: AbortSignal | undefined;
}

type Reading = Omit<LogReaderOptions, 'address' | 'after'>;

/**
 * Yields the committed log of a running cluster after the entry `after`. Switches scribes when one fails, hangs or
 * lags, and discovers new members. Throws RANGE_GONE if the scribes have dropped the next entry. Unless `until` is
 * Infinity, also throws UNREACHABLE, CORRUPT or BEYOND_TAIL if no scribe delivers the next entry in time.
 */
export async function* readClusterLog(
  access: Reading,
  addresses: readonly string[],
  after: EntryId = ORIGIN,
  { until, signal }: ReadingEnd = {},
): AsyncGenerator<Batch, void> {
  if (signal?.aborted === true || (until !== undefined && until <= after.index)) return;
  const reader = new ClusterReader(access, addresses, after);
  const stop = (): void => reader.stop();
  signal?.addEventListener('abort', stop);
  try {
    yield* reader.read(until);
  } finally {
    signal?.removeEventListener('abort', stop);
    stop();
  }
}

/** Returns the last index that a scribe both has on disk and knows to be committed. */
const storedThrough = ({ commitIndex, durableIndex }: ScribeStatus): Index => Math.min(commitIndex, durableIndex);

/**
 * Returns an UNREACHABLE error if too few scribes have answered to conclude that entries are gone; otherwise null.
 * A scribe that has joined from a snapshot lacks entries that all others still keep. So the answers must include a
 * scribe of every commit quorum.
 */
export function whyAbsenceIsUnproven({ answers, addresses, silence }: StatusWatch): ScriptoriumError | null {
  const [configuration] = answers
    .map(({ status }) => status.configuration)
    .sort((one, other) => other.index - one.index);
  if (configuration === undefined) return silence;
  const members = answers.filter(({ status }) => isMember(configuration, status.storageUuid));
  if (members.length >= answersForAbsence(configuration)) return null;
  const silent = addresses.filter((address) => !answers.some((answer) => answer.address === address));
  const message = `the scribes that answer lack the wanted entries, but those at ${silent.join(', ')} may have them; start those scribes, then try again`;
  return new ScriptoriumError('UNREACHABLE', message);
}

/**
 * Returns the committed batch that contains the entry `index`, for a caller that does not know the entry's term.
 * Returns null if the batch is unavailable: every scribe that has committed the entry has dropped it or cannot read it.
 * Rejects with UNREACHABLE, or with the reason of `signal`.
 */
export async function readBatchAt(
  access: Access,
  addresses: readonly string[],
  index: Index,
  signal: AbortSignal,
): Promise<Batch | null> {
  const peers = new Peers(access);
  const scribes = peers.watchStatus(addresses);
  try {
    for (const end = systemClock.now() + GIVE_UP_MILLIS; systemClock.now() < end; await pause(RETRY_MILLIS)) {
      signal.throwIfAborted();
      await scribes.poll();
      const holders = scribes.answers.filter(({ status }) => storedThrough(status) >= index);
      let lacking = 0;
      for (const { address, status } of holders) {
        const reply = await readAfter({ ...access, address }, { index: index - 1, term: status.term }).catch(
          () => null,
        );
        if (reply?.batches[0] !== undefined) return reply.batches[0];
        if (status.logStart.index >= index || reply?.outcome === 'unknown') lacking++;
      }
      if (lacking > 0 && lacking === holders.length && whyAbsenceIsUnproven(scribes) === null) return null;
    }
    throw new ScriptoriumError('UNREACHABLE', `no scribe delivers entry ${index}`);
  } finally {
    peers.close();
  }
}

/**
 * Reads the batches after the entry at `guess.index`. A request must also name that entry's term, but `guess.term` is
 * only an upper bound for it. If the term is too high, the scribe refuses, and names the right term in the reply's
 * `hint`. The request is then repeated with that term.
 */
async function readAfter(options: LogReaderOptions, guess: EntryId): Promise<ReadReply> {
  const link = await ReadLink.open({ ...options, withBulk: true, isThrottled: () => true });
  try {
    const reply = await link.read(1, guess.index === 0 ? ORIGIN : guess);
    return reply.outcome !== 'entries' && reply.hint.index === guess.index ? await link.read(2, reply.hint) : reply;
  } finally {
    await link.close();
  }
}

/** Implements `readClusterLog`. It reads from one scribe at a time, and polls all scribes to notice a better one. */
class ClusterReader {
  readonly #access: Reading;
  readonly #peers: Peers;
  readonly #scribes: StatusWatch;
  /** The last entry that was handed to the caller. */
  #prev: EntryId;
  /**
   * The time since which the caller has been waiting for the next batch. Infinity while the caller is processing a
   * batch, so that a slow caller is not mistaken for a stalled scribe.
   */
  #waitsSince = systemClock.now();
  /**
   * How long a scribe may stall before the reader abandons it. The time doubles whenever a stalled scribe is abandoned,
   * so that the reader makes progress even on a slow network.
   */
  #stallMillis = STALL_MILLIS;
  /** The scribes that the reader has abandoned, each with the reason. The most recently abandoned is last. */
  readonly #left = new Map<string, ScriptoriumError>();
  /** True if the reader has read everything that the current scribe knows to be committed. */
  #isCaughtUp = false;
  /** Aborting this ends the reading from the current scribe. */
  #visit = new AbortController();
  #isStopped = false;

  constructor(access: Reading, addresses: readonly string[], after: EntryId) {
    this.#access = access;
    this.#peers = new Peers(access);
    this.#scribes = this.#peers.watchStatus(addresses);
    this.#prev = after;
  }

  stop(): void {
    this.#isStopped = true;
    this.#visit.abort();
    this.#peers.close();
  }

  async *read(until: Index | undefined): AsyncGenerator<Batch, void> {
    await this.#scribes.poll();
    const [furthest] = this.#scribes.answers;
    if (furthest === undefined && until === undefined && !this.#isStopped) throw this.#scribes.silence;
    const end = until ?? furthest?.status.commitIndex ?? 0;
    while (!this.#isStopped && this.#prev.index < end) {
      const address = this.#choose();
      if (address !== null) yield* this.#readFrom(address, end);
      if (this.#isStopped || this.#prev.index >= end) return;
      await pause(RETRY_MILLIS);
      await this.#scribes.poll();
      if (!this.#isStopped) this.#throwIfHopeless(end);
    }
  }

  /**
   * Returns the scribes that can deliver the next entry. According to its last status, such a scribe still has the
   * entry and knows that it is committed. The scribes with the most committed entries on disk come first.
   */
  #holders(): string[] {
    const { index } = this.#prev;
    return this.#scribes.answers
      .filter(({ status }) => status.logStart.index <= index && index < status.commitIndex)
      .sort((one, other) => storedThrough(other.status) - storedThrough(one.status))
      .map(({ address }) => address);
  }

  /**
   * Picks the next scribe to read from: one that was never abandoned, or else the one that was abandoned longest ago.
   */
  #choose(): string | null {
    const { answers } = this.#scribes;
    const isAtEnd = answers.every(({ status }) => status.commitIndex <= this.#prev.index);
    const useful = isAtEnd ? answers.map(({ address }) => address) : this.#holders();
    const left = [...this.#left.keys()];
    return useful.sort((one, other) => left.indexOf(one) - left.indexOf(other))[0] ?? null;
  }

  /** Throws if all scribes refuse this reader, the next entry is gone, or the reader has waited too long. */
  #throwIfHopeless(end: Index): void {
    const { answers, refusal, isComplete } = this.#scribes;
    if (refusal !== null) throw refusal;
    const { index } = this.#prev;
    const waitedMillis = systemClock.now() - this.#waitsSince;
    const isDropped = answers.some(({ status }) => status.logStart.index > index) && this.#holders().length === 0;
    const doubt = isDropped && !isComplete ? whyAbsenceIsUnproven(this.#scribes) : null;
    if (isDropped && doubt === null && (isComplete || waitedMillis > GONE_MILLIS))
      throw new ScriptoriumError('RANGE_GONE', `the scribes have dropped the entries after entry ${index}`);
    if (end === Number.POSITIVE_INFINITY || waitedMillis < GIVE_UP_MILLIS) return;
    if (doubt !== null) throw doubt;
    throw answers.length === 0 ? this.#scribes.silence : ([...this.#left.values()].at(-1) ?? this.#scribes.silence);
  }

  /** Yields batches from one scribe until `end` is reached, the scribe fails, or `#watch` abandons it. */
  async *#readFrom(address: string, end: Index): AsyncGenerator<Batch, void> {
    const visit = new AbortController();
    this.#visit = visit;
    this.#isCaughtUp = false;
    this.#watch(address, end, visit);
    try {
      const link = await ReadLink.open({ ...this.#access, address }, visit.signal);
      try {
        for await (const { batches, commit } of committedOver(link, address, this.#prev, end)) {
          yield* this.#handOut(batches, end);
          this.#isCaughtUp = this.#prev.index >= commit.index;
        }
      } finally {
        await link.close();
      }
    } catch (error) {
      if (!isScriptoriumError(error)) throw error;
      this.#left.delete(address);
      this.#left.set(address, isScriptoriumError(visit.signal.reason) ? visit.signal.reason : error);
    } finally {
      visit.abort();
    }
  }

  *#handOut(batches: readonly Batch[], end: Index): Generator<Batch, void> {
    for (const batch of batches) {
      if (this.#isStopped || this.#prev.index >= end) return;
      this.#prev = { index: lastIndex(batch), term: batch.term };
      if (batch.configuration !== undefined) this.#scribes.learn(batch.firstIndex, batch.configuration);
      this.#waitsSince = Number.POSITIVE_INFINITY;
      yield batch;
      this.#waitsSince = systemClock.now();
    }
  }

  /**
   * Abandons the scribe at `address` if the scribe lags, or if the wait is hopeless. Checks once a second.
   *
   * The scribe lags if both of these are true:
   * - The scribe has stalled, or knows of no further committed entry.
   * - At the previous poll, another scribe already knew that the next entry is committed.
   *
   * The wait is hopeless after GIVE_UP_MILLIS if the scribe is not among the `#holders`. If `end` is Infinity, the wait
   * is never hopeless.
   */
  #watch(address: string, end: Index, visit: AbortController): void {
    /** The highest commit index of another scribe at the previous poll; 0 if only this scribe had the next entry. */
    let elsewhere: Index = 0;
    const poll = async (): Promise<void> => {
      const waitedMillis = systemClock.now() - this.#waitsSince;
      const isStuck = waitedMillis >= this.#stallMillis;
      const isHere = this.#holders().includes(address);
      const isBehind = this.#prev.index < elsewhere && (isStuck || (this.#isCaughtUp && waitedMillis >= 0));
      if (isBehind || (end !== Number.POSITIVE_INFINITY && waitedMillis > GIVE_UP_MILLIS && !isHere)) {
        if (isHere && isStuck) this.#stallMillis = Math.min(2 * this.#stallMillis, GIVE_UP_MILLIS);
        const why = `the scribe at ${address} does not deliver entry ${this.#prev.index + 1}`;
        visit.abort(new ScriptoriumError('UNREACHABLE', why));
        return;
      }
      await this.#scribes.poll();
      if (visit.signal.aborted) return;
      const [first, second] = this.#holders();
      const isOnlyHere = first === address && second === undefined;
      const other = this.#scribes.answers.find((answer) => answer.address !== address);
      elsewhere = isOnlyHere ? 0 : (other?.status.commitIndex ?? 0);
      cancel = setStallAwareTimeout(systemClock, STALL_MILLIS, () => void poll());
    };
    let cancel = setStallAwareTimeout(systemClock, STALL_MILLIS, () => void poll());
    visit.signal.addEventListener('abort', () => cancel(), { once: true });
  }
}

/**
 * Reads from one scribe until the index `end` is reached. For each reply, yields the batches in it that are committed,
 * and the scribe's commit hint. Throws RANGE_GONE, CORRUPT, BEYOND_TAIL or UNREACHABLE.
 */
async function* committedOver(
  link: ReadLink,
  address: string,
  after: EntryId,
  end: Index,
): AsyncGenerator<Pick<ReadReply, 'batches' | 'commit'>, void> {
  let prev = after;
  let waitMillis = WAIT_MILLIS.min;
  let next = link.read(1, prev);
  for (let request = 2; prev.index < end; request += 1) {
    const { outcome, batches, commit } = await next;
    if (outcome !== 'entries' && outcome !== 'unable') throw refusal(outcome, address, prev.index);
    const committed = batches.filter((batch) => lastIndex(batch) <= commit.index);
    for (const batch of committed) {
      if (batch.firstIndex > prev.index + 1 || lastIndex(batch) <= prev.index)
        throw refusal('conflict', address, prev.index);
      prev = { index: lastIndex(batch), term: batch.term };
    }
    waitMillis = committed.length > 0 ? WAIT_MILLIS.min : Math.min(2 * waitMillis, WAIT_MILLIS.max);
    if (committed.length === 0) await pause(waitMillis);
    if (prev.index < end) next = link.read(request, prev); // Prefetch while the caller uses these batches.
    next.catch(() => {}); // The error is thrown when `next` is awaited.
    yield { batches: committed, commit };
  }
}

interface Waiting {
  resolve(message: Message | null): void;
}

const throttledBytes = (roundTripMillis: number): number =>
  Math.min(READ_BYTES, THROTTLED_READ_BYTES * Math.max(1, Math.floor(roundTripMillis / THROTTLED_MILLIS)));

/**
 * A link for reading one scribe's log, one request at a time. Scribes serve their log only in the protocol between
 * servers. So this class uses `Links`, and poses in the handshake as a worker with the reserved id `LOG_READER`.
 */
class ReadLink {
  readonly #links: Links;
  readonly #address: string;
  readonly #isThrottled: () => boolean;
  readonly #form: Pick<Read, 'takesStubs'>;
  /** The shortest time in which a request was answered; null before the first answer. */
  #roundTripMillis: number | null = null;
  #peer: PeerKey | null = null;
  #waiting: Waiting | null = null;
  #closing: Promise<void> | null = null;

  private constructor(
    transport: Transport,
    { clusterId, shard, security, address, isThrottled = () => false, withBulk = false }: LogReaderOptions,
  ) {
    this.#isThrottled = isThrottled;
    this.#form = withBulk ? {} : { takesStubs: true };
    this.#address = address;
    this.#links = new Links({
      transport,
      clusterId,
      shard,
      // A worker's handshake must contain an address. This reader accepts no connections, so it sends a dummy.
      identity: { role: 'worker', id: LOG_READER, key: callerKey(security), address: '127.0.0.1:0' },
      log: silentLogger,
      clock: systemClock,
      copyFrames: true, // the transport reuses the memory of a frame, but batches are read later
      handlers: {
        linkUp: (from) => this.#up(from),
        linkDown: () => this.#settle(null),
        message: (_from, message) => {
          if (message.kind === 'readReply') this.#settle(message);
        },
        client: () => undefined,
      },
    });
  }

  /** Opens a link to the scribe. Aborting `signal` closes the link, even while it is still being opened. */
  static async open(options: LogReaderOptions, signal?: AbortSignal): Promise<ReadLink> {
    const reader = new ReadLink(await selectTransport('ws', options.security), options);
    const up = reader.#next('no link', LINK_MILLIS);
    reader.#links.want(new Set([options.address]));
    signal?.addEventListener('abort', () => void reader.close(), { once: true });
    if (signal?.aborted === true) void reader.close();
    try {
      await up;
      if (reader.#peer === null) throw reader.#unreachable('the link ended');
    } catch (error) {
      const failure = reader.#links.status().wanted[0]?.failure ?? null;
      await reader.close(); // stops the endless attempts to connect to the scribe
      throw failure === null ? error : reader.#unreachable(failure);
    }
    return reader;
  }

  async read(request: number, prev: EntryId): Promise<ReadReply> {
    const answer = this.#next('no answer', ANSWER_MILLIS);
    const maxBytes = this.#isThrottled() ? throttledBytes(this.#roundTripMillis ?? 0) : READ_BYTES;
    const sentAt = systemClock.now();
    const sent =
      this.#closing === null &&
      this.#links.send(this.#peer!, { kind: 'read', request, prev, asOf: null, maxBytes, ...this.#form });
    if (!sent) this.#settle(null);
    const message = await answer;
    if (message?.kind !== 'readReply') throw this.#unreachable('the link ended');
    this.#roundTripMillis = Math.min(this.#roundTripMillis ?? Number.POSITIVE_INFINITY, systemClock.now() - sentAt);
    return message;
  }

  close(): Promise<void> {
    this.#settle(null);
    this.#closing ??= this.#links.close();
    return this.#closing;
  }

  #up(from: PeerKey): void {
    this.#peer = from;
    this.#settle(null);
  }

  #settle(message: Message | null): void {
    this.#waiting?.resolve(message);
    this.#waiting = null;
  }

  /** Waits for the next event: a reply, or null if the link came up or went down. Rejects after `millis`. */
  #next(otherwise: string, millis: number): Promise<Message | null> {
    return new Promise((resolve, reject) => {
      const cancel = setStallAwareTimeout(systemClock, millis, () =>
        reject(this.#unreachable(`${otherwise} in ${millis} ms`)),
      );
      this.#waiting = {
        resolve: (message) => {
          cancel();
          resolve(message);
        },
      };
    });
  }

  #unreachable(why: string): ScriptoriumError {
    return new ScriptoriumError('UNREACHABLE', `scribe at ${this.#address}: ${why}`);
  }
}
