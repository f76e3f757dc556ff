/**
 * Sends requests to several servers concurrently. This is the main file of net/rpc, which implements the calling side
 * of requests and replies.
 *
 * `Connection` (connection.ts) is one link to a server. `Peer` reopens such a link when needed, and `Peers` is a pool
 * of `Peer` objects. There are three ways to ask several servers:
 * - `askQuorum` asks all servers, and waits for enough answers.
 * - `askAny` needs one answer, and prefers fast servers.
 * - A poll (`Peers.scribes`, `Peers.workers`) fetches every server's status.
 * In all three, a slow or silent server must not delay the answers of the other servers for long.
 *
 * blobs.ts, objects.ts, snapshots.ts, data-blobs.ts and read-tokens.ts use this file to move stored data. log-reader.ts
 * reads the log, and status-queries.ts observes a cluster. serve.ts is the server's end of a client's link.
 */
import { type Clock, setStallAwareTimeout, systemClock } from '../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { membersOf } from '../../core/quorum.ts';
import type { Configuration, Index } from '../../core/types.ts';
import { badFrame } from '../../wire/byte-reader.ts';
import type { ClientAnswer, ClientCall } from '../../wire/client-protocol.ts';
import { MAX_BLOCK_REQUESTS } from '../../wire/snapshot.ts';
import type { Access } from '../security.ts';
import type { WorkerStatus } from '../status/status.ts';
import { type Connection, DEFAULT_RESPONSE_TIMEOUT_MILLIS } from './connection.ts';
import { isRefusal } from './server-refusal.ts';
import {
  type Asked,
  askedAt,
  connectTo,
  type FoundScribe,
  isScribe,
  type PeerAnswer,
  reasonAt,
  scribeIn,
  scribesAmong,
  statusOver,
} from './status-queries.ts';

/**
 * The time limit of one call. It detects a scribe whose disk has stalled. Pings cannot detect such a scribe, because it
 * still answers them.
 */
const TIMEOUT_MILLIS = 60_000;
/**
 * How long a server may be silent before its link is closed. The time is long, because on a slow link the answer to a
 * ping queues behind blob data. A long time does little harm: callers go on as soon as other servers have given them
 * the answers that they need.
 */
const SILENCE_MILLIS = 5000;
/**
 * How long `askQuorum` still waits for the remaining scribes once enough have answered. A scribe that finishes within
 * this grace period does not have to catch up later.
 */
const GRACE_MILLIS = 200;
/**
 * A straggler is a scribe that has missed the grace period. It stays one for `forMillis`, or until it next answers. If
 * `askQuorum` is waiting only for stragglers, it shortens the grace period to `graceMillis`.
 */
const STRAGGLER = { graceMillis: 20, forMillis: 10_000 };
/**
 * How long a scribe's zone is cached. The cache must expire, because the scribe may have been down at the last look-up,
 * or another scribe may have taken its address since.
 */
const ZONE_MILLIS = 30_000;
/**
 * The pause between the links that one poll opens. Several TLS handshakes at once would delay the writes of a leader.
 */
const APART_MILLIS = 50;
/** A poll waits this long for a status. An answer that comes later is used by the next poll. */
const LATE_MILLIS = 500;
/** If a server is not polled for this long, its link is closed and its last answer is forgotten. */
const IDLE_MILLIS = 15_000;

/** Something that answers calls: a server over a link, or a scribe's own disk. */
export interface Callee<Call = ClientCall> {
  readonly address: string;
  call(call: Call): Promise<ClientAnswer>;
  /** Like `call`, but the piece of a blob in the answer may lie in pooled memory (see `Connection.request`). */
  callPooled?(call: Call): Promise<ClientAnswer>;
  /** Whether the callee is known to be in the caller's zone. */
  isNear?(): boolean;
  /**
   * Looks up the callee's zone for `isNear`. Resolves when the look-up has succeeded or failed. Returns null if the
   * caller has no zone.
   */
  locate?(): Promise<void> | null;
}

/** A link to one server. It is opened when a call needs it, and reopened by the next call if it was lost. */
export class Peer implements Callee {
  readonly address: string;
  readonly #access: Access;
  readonly #silenceMillis: number;
  readonly #closing = new AbortController();
  #connection: Promise<Connection> | null = null;
  #opened: Connection | null = null;
  #isNear = false;
  #askZoneAt = 0;
  #located: Promise<void> | null = null;

  constructor(access: Access, address: string, silenceMillis = SILENCE_MILLIS) {
    this.#access = access;
    this.address = address;
    this.#silenceMillis = silenceMillis;
  }

  /** True if the link is open or is being opened. */
  get hasLink(): boolean {
    return this.#connection !== null;
  }

  get isOpen(): boolean {
    return this.#opened !== null;
  }

  /** Opens the link before a call needs it. */
  async open(): Promise<void> {
    await this.#link();
  }

  /** Drops the link, which fails the pending calls and stops the transfer of their replies. A later call reconnects. */
  abort(): void {
    this.#opened?.abort();
  }

  /** Makes a call. Calls are sent in order, and never retried. Rejects with the server's error or the link's error. */
  async call(call: ClientCall): Promise<ClientAnswer> {
    return await (await this.#link()).call(call, TIMEOUT_MILLIS);
  }

  async callPooled(call: ClientCall): Promise<ClientAnswer> {
    return await (await this.#link()).call(call, TIMEOUT_MILLIS, true);
  }

  status(): Promise<Asked> {
    return askedAt(this.address, this.#link().then(statusOver));
  }

  /**
   * Whether the server is in the caller's zone. Never waits: the first call starts a look-up, and the result is false
   * until the look-up has finished.
   */
  isNear(): boolean {
    void this.locate();
    return this.#isNear;
  }

  locate(): Promise<void> | null {
    const { zone } = this.#access;
    if (zone === undefined || systemClock.now() < this.#askZoneAt) return this.#located;
    this.#askZoneAt = systemClock.now() + ZONE_MILLIS;
    this.#located = this.status().then(({ status }) => {
      this.#isNear = status?.zone === zone;
    });
    return this.#located;
  }

  close(): void {
    this.#closing.abort(new ScriptoriumError('CLOSED', 'the link was closed'));
    this.#connection?.then(
      (connection) => connection.close(),
      () => {},
    );
  }

  #link(): Promise<Connection> {
    if (this.#closing.signal.aborted) return Promise.reject(this.#closing.signal.reason);
    this.#connection ??= this.#connect();
    return this.#connection;
  }

  async #connect(): Promise<Connection> {
    try {
      const options = { responseTimeoutMillis: this.#silenceMillis, signal: this.#closing.signal };
      const connection = await connectTo(this.address, this.#access, options);
      this.#opened = connection;
      connection.onClosed(() => {
        this.#opened = null;
        this.#connection = null;
      });
      return connection;
    } catch (error) {
      this.#connection = null;
      throw error;
    }
  }
}

/**
 * A pending request for a status.
 * - `ended` resolves with the result.
 * - `inTime` resolves when the result arrives or after LATE_MILLIS, whichever comes first.
 */
interface Question {
  readonly ended: Promise<Asked>;
  readonly inTime: Promise<void>;
}

/** The state of polling one server. */
interface Polled {
  readonly peer: Peer;
  question?: Question | null;
  /** The result of the last finished request. Set to null when a pending request becomes late. */
  last?: Asked | null;
  /** True if the last request failed or was late. Polls still ask such a server, but do not wait for it. */
  isSilent?: boolean;
  cancelIdle?(): void;
}

/**
 * A pool of links to servers, by address. Links stay open, because each TLS handshake would delay a leader's writes by
 * some milliseconds. Polls and calls use separate links, so that a status never waits behind a large transfer.
 */
export class Peers {
  readonly #access: Access;
  readonly #signal: AbortSignal | undefined;
  readonly #clock: Pick<Clock, 'setTimer'>;
  readonly #called = new Map<string, Peer>();
  readonly #polled = new Map<string, Polled>();
  #isClosed: boolean;

  /** Aborting `signal` closes the pool. */
  constructor(access: Access, signal?: AbortSignal, clock: Pick<Clock, 'setTimer'> = systemClock) {
    this.#access = access;
    this.#signal = signal;
    this.#clock = clock;
    this.#isClosed = signal?.aborted === true;
    signal?.addEventListener('abort', this.close);
  }

  /** Returns the links for calls to these servers. If the pool is closed, throws the signal's reason or CLOSED. */
  at(addresses: readonly string[]): readonly Peer[] {
    this.#signal?.throwIfAborted();
    if (this.#isClosed) throw new ScriptoriumError('CLOSED', 'the links to the servers were closed');
    for (const address of addresses)
      if (!this.#called.has(address)) this.#called.set(address, new Peer(this.#access, address));
    return [...new Set(addresses)].map((address) => this.#called.get(address)!);
  }

  /**
   * Polls these addresses, and returns the scribes that answer. A slow scribe's status may be from the previous poll.
   */
  async scribes(addresses: readonly string[]): Promise<FoundScribe[]> {
    return scribesAmong(await this.#poll(addresses));
  }

  /**
   * Polls these addresses, and returns the workers that answer. A slow worker's status may be from the previous poll.
   */
  async workers(addresses: readonly string[]): Promise<PeerAnswer<WorkerStatus>[]> {
    const asked = await this.#poll(addresses);
    return asked.flatMap(({ address, status }) => (status === null || isScribe(status) ? [] : { address, status }));
  }

  /** Returns a `StatusWatch` for the scribes at these addresses, and for the other members that their statuses list. */
  watchStatus(addresses: readonly string[]): StatusWatch {
    return new StatusWatch(addresses, async (address) =>
      this.#isClosed ? { address, status: null, refusal: null } : await this.#ask(this.#use(address), 0).ended,
    );
  }

  /** Closes the links to all servers not in `addresses`. Their pending calls fail, and later use opens new links. */
  keepOnly(addresses: readonly string[]): void {
    for (const address of this.#polled.keys()) if (!addresses.includes(address)) this.#forget(address);
    for (const [address, peer] of this.#called) {
      if (addresses.includes(address)) continue;
      peer.close();
      this.#called.delete(address);
    }
  }

  /** Closes all links, also those that are still being opened. Later polls get no answers. */
  readonly close = (): void => {
    this.#isClosed = true;
    this.#signal?.removeEventListener('abort', this.close);
    this.keepOnly([]);
  };

  async #poll(addresses: readonly string[]): Promise<Asked[]> {
    if (this.#isClosed) return [];
    const all = [...new Set(addresses)].map((address) => this.#use(address));
    let opened = 0;
    for (const polled of all)
      if (!polled.question) this.#ask(polled, polled.peer.hasLink ? 0 : APART_MILLIS * opened++);
    await Promise.all(all.map(({ isSilent, question }) => (isSilent ? null : question?.inTime)));
    return all.flatMap(({ last }) => last ?? []);
  }

  /** Returns the polling state of a server, and restarts its idle timer. */
  #use(address: string): Polled {
    const polled = this.#polled.get(address) ?? {
      peer: new Peer(this.#access, address, DEFAULT_RESPONSE_TIMEOUT_MILLIS),
    };
    this.#polled.set(address, polled);
    polled.cancelIdle?.();
    polled.cancelIdle = this.#clock.setTimer(IDLE_MILLIS, () => this.#forget(address));
    return polled;
  }

  /** Requests a server's status after `afterMillis`. If a request is already pending, returns that request instead. */
  #ask(polled: Polled, afterMillis: number): Question {
    if (polled.question) return polled.question;
    const turn = new Promise<void>((resolve) =>
      afterMillis > 0 ? this.#clock.setTimer(afterMillis, resolve) : resolve(),
    );
    const ended = turn.then(() => polled.peer.status());
    const inTime = new Promise<void>((resolve) => {
      let isLate = false;
      const cancel = this.#clock.setTimer(afterMillis + LATE_MILLIS, () => {
        isLate = true;
        Object.assign(polled, { last: null, isSilent: true });
        resolve();
      });
      void ended.then((last) => {
        cancel();
        Object.assign(polled, { last, question: null, isSilent: isLate || last.status === null });
        resolve();
      });
    });
    polled.question = { ended, inTime };
    return polled.question;
  }

  #forget(address: string): void {
    const polled = this.#polled.get(address);
    this.#polled.delete(address);
    polled?.cancelIdle?.();
    polled?.peer.close();
  }
}

/**
 * Tracks the last status of each scribe, and discovers the current members from those statuses. The information may be
 * stale, so it is used only to choose a scribe to read from.
 */
export class StatusWatch {
  readonly #given: readonly string[];
  readonly #ask: (address: string) => Promise<Asked>;
  readonly #last = new Map<string, Asked>();
  #members: readonly string[] = [];
  #configurationIndex: Index = 0;

  constructor(addresses: readonly string[], ask: (address: string) => Promise<Asked>) {
    this.#given = addresses;
    this.#ask = ask;
  }

  /**
   * The addresses given to the constructor, and those in the newest known configuration. The given addresses are kept,
   * because the addresses in the configuration may not be reachable from here.
   */
  get addresses(): readonly string[] {
    return [...new Set([...this.#given, ...this.#members])];
  }

  /** The scribes that answered when they were last asked, sorted by commit index, highest first. */
  get answers(): readonly FoundScribe[] {
    const found = scribesAmong(this.addresses.flatMap((address) => this.#last.get(address) ?? []));
    return found.sort((one, other) => other.status.commitIndex - one.status.commitIndex);
  }

  get isComplete(): boolean {
    return this.answers.length >= this.addresses.length;
  }

  /** If all scribes refuse this caller, the error of the first scribe; otherwise null. */
  get refusal(): ScriptoriumError | null {
    return this.#refusals.length < this.addresses.length ? null : (this.#refusals[0] ?? null);
  }

  /** The error to report if there are no answers. */
  get silence(): ScriptoriumError {
    return (
      this.#refusals[0] ?? new ScriptoriumError('UNREACHABLE', `no scribe answers at ${this.addresses.join(', ')}`)
    );
  }

  /**
   * Asks all known scribes for their status, then any new members that they list, and so on. Once any scribe has
   * answered, each round waits for the others no longer than GRACE_MILLIS.
   */
  async poll(): Promise<void> {
    const asked = new Set<string>();
    for (let next = this.addresses; next.length > 0; next = this.addresses.filter((address) => !asked.has(address))) {
      await this.#refresh(next, asked.size === 0 ? 1 : 0);
      for (const address of next) asked.add(address);
    }
  }

  /** Records the members of the configuration at log index `index`, unless a newer configuration is known. */
  learn(index: Index, configuration: Configuration): void {
    if (index <= this.#configurationIndex) return;
    this.#members = membersOf(configuration).map(({ address }) => address);
    this.#configurationIndex = index;
    for (const address of this.#last.keys()) if (!this.addresses.includes(address)) this.#last.delete(address);
  }

  get #refusals(): readonly ScriptoriumError[] {
    return this.addresses.map((address) => this.#last.get(address)?.refusal).filter(isRefusal);
  }

  #refresh(addresses: readonly string[], enough: number): Promise<unknown> {
    const scribes = addresses.map((address) => ({ address }));
    return askQuorum(scribes, enough, async ({ address }) => {
      const asked = await this.#ask(address);
      const status = scribeIn(asked);
      // `learn` throws for a malformed status. Record "no status" first, so that such a status is not kept.
      this.#last.set(address, { ...asked, status: null });
      if (status === null) throw this.silence;
      this.learn(status.configuration.index, status.configuration);
      this.#last.set(address, asked);
    });
  }
}

/** Calls `use` with new links to `scribes`, and closes them afterwards. Aborting `signal` rejects with its reason. */
export async function withPeers<T>(
  access: Access,
  scribes: readonly string[],
  signal: AbortSignal | undefined,
  use: (links: readonly Peer[]) => Promise<T>,
): Promise<T> {
  const peers = new Peers(access, signal);
  try {
    return await use(peers.at(scribes));
  } catch (error) {
    signal?.throwIfAborted();
    throw error;
  } finally {
    peers.close();
  }
}

/** Makes a call, and rejects with BAD_FRAME if the answer is not of the `expected` kind. */
export async function ask<Call extends ClientCall, Kind extends ClientAnswer['kind']>(
  callee: Callee<Call>,
  call: NoInfer<Call>,
  expected: Kind,
): Promise<Extract<ClientAnswer, { kind: Kind }>> {
  const answer = await callee.call(call);
  if (answer.kind !== expected) throw badFrame(`${answer.kind} in answer to ${call.kind}`);
  return answer as Extract<ClientAnswer, { kind: Kind }>;
}

interface Failed {
  readonly address: string;
  readonly error: unknown;
}

/**
 * When scribes fail with different codes, `failure` reports the code that comes first in this list. An unlisted code
 * wins over all of these. RANGE_GONE is last, because data counts as gone only if every scribe says so.
 */
const VAGUE = ['UNREACHABLE', 'CONNECTION_LOST', 'CORRUPT', 'RANGE_GONE'];

/** Combines the failures of several scribes into one error, which lists them all and has the most informative code. */
export function failure(what: string, failed: readonly Failed[], outcome: 'not-executed' | 'unknown'): Error {
  const codes = failed.map(({ error }) => (isScriptoriumError(error) ? error.code : 'IO_ERROR'));
  const [code = 'UNREACHABLE'] = codes.sort((one, other) => VAGUE.indexOf(one) - VAGUE.indexOf(other));
  const reasons = failed.map(({ address, error }) => reasonAt(address, error));
  return new ScriptoriumError(code, `${what} (${reasons.join('; ') || 'too few scribes are known'})`, { outcome });
}

export interface Gathered<T> {
  readonly answers: readonly T[];
  readonly failed: readonly Failed[];
}

/**
 * Maps the address of each straggler (see `STRAGGLER`) to the time at which it stops being one.
 *
 * The map is global so that it outlives the links. Storing a snapshot calls `askQuorum` about ten times, each time with
 * new links. If each call waited the full grace period for the same dead scribe, the snapshot would be slow.
 */
const stragglers = new Map<string, number>();

/**
 * Runs `act` for all scribes concurrently. Resolves when all calls of `act` have settled, or at the end of a short
 * grace period, with the answers and failures so far. Never rejects: the caller must count the answers.
 * @param enough - The grace period starts when this many scribes have succeeded.
 * @param useful - The fewest answers that are of any use to the caller. The grace period also starts once failures
 * have made it impossible to get this many answers.
 */
export function askQuorum<Scribe extends { readonly address: string }, T>(
  scribes: readonly Scribe[],
  enough: number,
  act: (scribe: Scribe) => Promise<T>,
  useful = enough,
): Promise<Gathered<T>> {
  return new Promise((resolve) => {
    const answers: T[] = [];
    const failed: Failed[] = [];
    const awaited = new Set(scribes);
    let cancelGrace: (() => void) | null = null;
    let cancelShortGrace: (() => void) | null = null;
    const end = (): void => {
      cancelGrace?.();
      cancelShortGrace?.();
      awaited.clear();
      resolve({ answers: [...answers], failed: [...failed] });
    };
    const missed = (): void => {
      for (const { address } of awaited) stragglers.set(address, systemClock.now() + STRAGGLER.forMillis);
      end();
    };
    const check = (): void => {
      if (awaited.size === 0) end();
      else if (answers.length >= enough || scribes.length - failed.length < useful) {
        cancelGrace ??= setStallAwareTimeout(systemClock, GRACE_MILLIS, missed);
        // Shorten the wait only if there are enough answers. Otherwise even a straggler's answer helps the caller.
        if (answers.length >= enough && [...awaited].every(({ address }) => stragglers.has(address)))
          cancelShortGrace ??= setStallAwareTimeout(systemClock, STRAGGLER.graceMillis, end);
      }
    };
    for (const [address, until] of stragglers) if (until <= systemClock.now()) stragglers.delete(address);
    for (const scribe of scribes)
      void act(scribe)
        .then(
          (answer) => {
            answers.push(answer);
            stragglers.delete(scribe.address);
          },
          (error: unknown) => failed.push({ address: scribe.address, error }),
        )
        .then(() => {
          awaited.delete(scribe);
          check();
        });
    check();
  });
}

/**
 * How long `askAny` waits for an answer before it asks one more scribe:
 * `max(MIN_WAIT_MILLIS, WAIT_FACTOR * the fastest scribe's latency)`.
 */
const MIN_WAIT_MILLIS = 250;
const WAIT_FACTOR = 3;
/** Scribes that answer within this time count as equally fast, so they share the work. */
const FAST_MILLIS = 50;
/** A scribe that has failed counts as this slow, so it is asked last. */
const FAILED_MILLIS = 60_000;
/** An idle scribe's latency is forgotten after this time, so that a slow or failed scribe gets another chance. */
const FORGET_MILLIS = 10_000;

/** Tracks how fast one scribe answers, so that `askAny` can choose the fastest. */
class Latency {
  #last = { millis: 0, at: 0 };
  /** When the unanswered requests were sent, oldest first. */
  readonly #asked: number[] = [];

  /** How long the last answer took; 0 if the scribe is idle and that answer is too old to count. */
  get millis(): number {
    const { millis, at } = this.#last;
    return this.#asked.length === 0 && systemClock.now() - at > FORGET_MILLIS ? 0 : millis;
  }

  get isBusy(): boolean {
    return this.#asked.length >= MAX_BLOCK_REQUESTS / 2;
  }

  /** The estimated time for one answer: the last answer's time, or the age of the oldest pending request if greater. */
  get latencyMillis(): number {
    const now = systemClock.now();
    return Math.max(FAST_MILLIS, this.millis, now - (this.#asked[0] ?? now));
  }

  /** The estimated time until a new request would be answered, after all pending requests. */
  get expectedMillis(): number {
    return this.latencyMillis * (this.#asked.length + 1);
  }

  async time<T>(act: () => Promise<T>): Promise<T> {
    const since = systemClock.now();
    this.#asked.push(since);
    try {
      const result = await act();
      this.#last = { millis: systemClock.now() - since, at: systemClock.now() };
      return result;
    } catch (error) {
      // A damaged block does not count against the scribe, because its other blocks are probably fine.
      if (!isScriptoriumError(error) || error.code !== 'CORRUPT')
        this.#last = { millis: FAILED_MILLIS, at: systemClock.now() };
      throw error;
    } finally {
      this.#asked.splice(this.#asked.indexOf(since), 1);
    }
  }
}

type Source = Pick<Callee, 'address' | 'isNear'>;

const latencies = new WeakMap<Source, Latency>();

function latencyOf(source: Source): Latency {
  if (!latencies.has(source)) latencies.set(source, new Latency());
  return latencies.get(source)!;
}

export const isFast = (source: Source): boolean => latencyOf(source).millis < FAST_MILLIS;

const isPreferred = (source: Source): boolean =>
  source.isNear?.() === true && latencyOf(source).latencyMillis < MIN_WAIT_MILLIS;

/**
 * Runs `act` for one source (a scribe that may have the data) after another, and resolves with the first success. If a
 * source fails or is slow, the next source is tried as well. Sources in the caller's zone come first, then those that
 * are expected to answer soonest. Each source is tried only once. Rejects if all sources fail.
 * @param what - Names the data in the error.
 * @param atOnce - How many sources are tried concurrently from the start.
 * @param minWaitMillis - The shortest wait for an answer before one more source is tried.
 * @param favourite - A source that comes right after those in the caller's zone, unless it is slow or very busy.
 */
export function askAny<Holder extends Source, T>(
  sources: readonly Holder[],
  what: string,
  atOnce: number,
  act: (holder: Holder) => Promise<T>,
  minWaitMillis = MIN_WAIT_MILLIS,
  favourite?: Holder,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const untried = new Set(sources);
    const failed: Failed[] = [];
    let cancel = (): void => {};
    const isFavoured = (source: Holder): boolean =>
      source === favourite && latencyOf(source).latencyMillis <= FAST_MILLIS && !latencyOf(source).isBusy;
    const askNext = (): void => {
      cancel();
      if (failed.length === sources.length) reject(failure(`no scribe could deliver ${what}`, failed, 'not-executed'));
      const isUnderWay = untried.size + failed.length < sources.length;
      const able = [...untried]
        .filter((candidate) => !latencyOf(candidate).isBusy || !isUnderWay)
        .sort((one, other) => latencyOf(one).expectedMillis - latencyOf(other).expectedMillis);
      const source = able.find(isPreferred) ?? able.find(isFavoured) ?? able[0];
      if (source !== undefined) start(source);
      if (untried.size === 0) return;
      const fastest = Math.min(...sources.map((candidate) => latencyOf(candidate).millis));
      cancel = systemClock.setTimer(Math.max(minWaitMillis, WAIT_FACTOR * fastest), askNext);
    };
    const start = (source: Holder): void => {
      untried.delete(source);
      latencyOf(source)
        .time(() => act(source))
        .then(
          (result) => {
            untried.clear();
            cancel();
            resolve(result);
          },
          (error: unknown) => {
            failed.push({ address: source.address, error });
            askNext();
          },
        );
    };
    for (let count = 0; count < Math.max(1, atOnce); count++) askNext();
  });
}
