/**
 * The pool of links over which other servers are asked, and the ways to ask several of them: `askQuorum`, `askAny`, and polls
 * for their status. A server that is slow or silent must never delay what the others answer.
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
import { type Connection, DEFAULT_RESPONSE_TIMEOUT_MILLIS, isRefusal } from './connection.ts';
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

/** How long a scribe's disk may take for one block. A process with a stalled disk still answers pings. */
const TIMEOUT_MILLIS = 60_000;
/** A block on a slow link delays the answer to a ping. Nobody waits this long unless the scribe is needed. */
const SILENCE_MILLIS = 5000;
/** How long the other scribes are waited for once enough have answered. A healthy one then need not catch up later. */
const GRACE_MILLIS = 200;
/** The same for a scribe that has missed that time within the last `forMillis`, and has not answered since. */
const STRAGGLER = { graceMillis: 20, forMillis: 10_000 };
/** A scribe is asked for its zone again after this time: it may have been away, or another may have its address. */
const ZONE_MILLIS = 30_000;
/** A poll opens new links this long apart, so that writes never wait for several handshakes in a row. */
const APART_MILLIS = 50;
/** A status that takes longer is not waited for. The next poll gets it. */
const LATE_MILLIS = 500;
/** After so long without a poll, a link is closed and its late answer is forgotten. */
const IDLE_MILLIS = 15_000;

/** Whoever answers calls: a server over a link, or a scribe's own disk. */
export interface Callee<Call = ClientCall> {
  readonly address: string;
  call(call: Call): Promise<ClientAnswer>;
  /** True if it is known to be in the caller's zone. */
  isNear?(): boolean;
  /** Resolves when it has told its zone, or cannot. Null if the caller has no zone. */
  locate?(): Promise<void> | null;
}

/** One link to a server. It is opened when it is needed, and again if it was lost. */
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

  /** True also while it is being opened. */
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

  /** Fails the calls that are under way, and stops their answers. A later call opens a new link. */
  abort(): void {
    this.#opened?.abort();
  }

  /** Calls are sent in their order, and never twice. Rejects with the server's error, UNREACHABLE or CONNECTION_LOST. */
  async call(call: ClientCall): Promise<ClientAnswer> {
    return await (await this.#link()).call(call, TIMEOUT_MILLIS);
  }

  status(): Promise<Asked> {
    return askedAt(this.address, this.#link().then(statusOver));
  }

  /** Never waits: the first call asks the scribe, and later ones have its answer. */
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

/** A request for a status that is under way. `inTime` resolves when it has ended, or is late. */
interface Question {
  readonly ended: Promise<Asked>;
  readonly inTime: Promise<void>;
}

interface Polled {
  readonly peer: Peer;
  question?: Question | null;
  /** The last answer; null if a question has become late since. */
  last?: Asked | null;
  /** True if the last question failed or was late. Such a peer is asked, but not waited for. */
  isSilent?: boolean;
  cancelIdle?(): void;
}

/**
 * Links stay open, since each new one with TLS would hold up a leader's writes for some milliseconds. Polls have links of their
 * own, so that a status never waits behind a transfer.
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

  /** The links for calls to these servers. Throws the signal's reason, or CLOSED, if the pool is closed. */
  at(addresses: readonly string[]): readonly Peer[] {
    this.#signal?.throwIfAborted();
    if (this.#isClosed) throw new ScriptoriumError('CLOSED', 'the links to the servers were closed');
    for (const address of addresses)
      if (!this.#called.has(address)) this.#called.set(address, new Peer(this.#access, address));
    return [...new Set(addresses)].map((address) => this.#called.get(address)!);
  }

  /** The scribes that answer at these addresses. The answer of a slow one is that to the poll before. */
  async scribes(addresses: readonly string[]): Promise<FoundScribe[]> {
    return scribesAmong(await this.#poll(addresses));
  }

  /** The workers that answer at these addresses. The answer of a slow one is that to the poll before. */
  async workers(addresses: readonly string[]): Promise<PeerAnswer<WorkerStatus>[]> {
    const asked = await this.#poll(addresses);
    return asked.flatMap(({ address, status }) => (status === null || isScribe(status) ? [] : { address, status }));
  }

  /** Follows the scribes at these addresses, and the members that they name. */
  watchStatus(addresses: readonly string[]): StatusWatch {
    return new StatusWatch(addresses, async (address) =>
      this.#isClosed ? { address, status: null, refusal: null } : await this.#ask(this.#use(address), 0).ended,
    );
  }

  /** Closes the links to all other servers, which fails their calls. A later question opens a new one. */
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
    for (const one of all) if (!one.question) this.#ask(one, one.peer.hasLink ? 0 : APART_MILLIS * opened++);
    await Promise.all(all.map(({ isSilent, question }) => (isSilent ? null : question?.inTime)));
    return all.flatMap(({ last }) => last ?? []);
  }

  #use(address: string): Polled {
    const polled = this.#polled.get(address) ?? {
      peer: new Peer(this.#access, address, DEFAULT_RESPONSE_TIMEOUT_MILLIS),
    };
    this.#polled.set(address, polled);
    polled.cancelIdle?.();
    polled.cancelIdle = this.#clock.setTimer(IDLE_MILLIS, () => this.#forget(address));
    return polled;
  }

  /** All who ask a server meanwhile share one question. */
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

/** What is known of the scribes: how far each has come, and who the members are now. It is used only to choose a scribe. */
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

  /** The addresses that were given, and those of the newest members. The given ones may be the only way to them. */
  get addresses(): readonly string[] {
    return [...new Set([...this.#given, ...this.#members])];
  }

  /** The scribes that answered when they were last asked, the one with most committed entries first. */
  get answers(): readonly FoundScribe[] {
    const found = scribesAmong(this.addresses.flatMap((address) => this.#last.get(address) ?? []));
    return found.sort((one, other) => other.status.commitIndex - one.status.commitIndex);
  }

  get isComplete(): boolean {
    return this.answers.length >= this.addresses.length;
  }

  /** Why the scribes turn this caller away, if all of them do. */
  get refusal(): ScriptoriumError | null {
    return this.#refusals.length < this.addresses.length ? null : (this.#refusals[0] ?? null);
  }

  /** The error to report if there are no answers. */
  get silence(): ScriptoriumError {
    return (
      this.#refusals[0] ?? new ScriptoriumError('UNREACHABLE', `no scribe answers at ${this.addresses.join(', ')}`)
    );
  }

  /** Asks all scribes, then the new members that they name, and so on. Resolves when all have ended, or soon after the first answer. */
  async poll(): Promise<void> {
    const asked = new Set<string>();
    for (let next = this.addresses; next.length > 0; next = this.addresses.filter((address) => !asked.has(address))) {
      await this.#refresh(next, asked.size === 0 ? 1 : 0);
      for (const address of next) asked.add(address);
    }
  }

  /** Notes the members that the entry `index` names, unless newer ones are known. */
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
      this.#last.set(address, { ...asked, status: null }); // it stays so if a malformed status makes `learn` throw
      if (status === null) throw this.silence;
      this.learn(status.configuration.index, status.configuration);
      this.#last.set(address, asked);
    });
  }
}

/** Lends new links to `use`. If `signal` is aborted, rejects with its reason. */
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

/** Codes that say less than any other. RANGE_GONE is last: "there is none" is only true if every scribe says so. */
const VAGUE = ['UNREACHABLE', 'CONNECTION_LOST', 'CORRUPT', 'RANGE_GONE'];

/** One error for the failures of several scribes. It names them all, and has the code that says most. */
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
 * Until when each scribe counts as a straggler, by address. A snapshot asks a quorum about ten times in a row, over new links,
 * and the log grows while it waits.
 */
const stragglers = new Map<string, number>();

/**
 * Does `act` for each scribe at once. Resolves when all have ended, or shortly after `enough` of them have succeeded, or not
 * even `useful` can.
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
        // Without enough answers, callers make do with what they get, so each one counts.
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

/** A second scribe is asked after this time, or after WAIT_FACTOR times as long as the fastest one takes. */
const MIN_WAIT_MILLIS = 250;
const WAIT_FACTOR = 3;
/** Scribes that answer within this time count as equally fast, so they share the work. */
const FAST_MILLIS = 50;
/** A scribe that has failed counts as this slow, so it is asked last. */
const FAILED_MILLIS = 60_000;
/** A scribe that was slow or has failed is tried again after this time. */
const FORGET_MILLIS = 10_000;

/** How fast a scribe has been. */
class Latency {
  #last = { millis: 0, at: 0 };
  /** When the unanswered requests were sent, oldest first. */
  readonly #asked: number[] = [];

  /** How long its last answer took. */
  get millis(): number {
    const { millis, at } = this.#last;
    return this.#asked.length === 0 && systemClock.now() - at > FORGET_MILLIS ? 0 : millis;
  }

  get isBusy(): boolean {
    return this.#asked.length >= MAX_BLOCK_REQUESTS / 2;
  }

  /** How long an answer takes, by the last one and by those that are due. */
  get latencyMillis(): number {
    const now = systemClock.now();
    return Math.max(FAST_MILLIS, this.millis, now - (this.#asked[0] ?? now));
  }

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
      // One damaged block says nothing about the next.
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
 * Resolves with the first success of `act`. Begins with `atOnce` sources: of the caller's zone, or else those that are expected to
 * answer first. If one fails or takes long, the next is asked; each only once.
 */
export function askAny<Holder extends Source, T>(
  sources: readonly Holder[],
  what: string,
  atOnce: number,
  act: (holder: Holder) => Promise<T>,
  minWaitMillis = MIN_WAIT_MILLIS,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const untried = new Set(sources);
    const failed: Failed[] = [];
    let cancel = (): void => {};
    const askNext = (): void => {
      cancel();
      if (failed.length === sources.length) reject(failure(`no scribe delivers ${what}`, failed, 'not-executed'));
      const isUnderWay = untried.size + failed.length < sources.length;
      const able = [...untried]
        .filter((one) => !latencyOf(one).isBusy || !isUnderWay)
        .sort((one, other) => latencyOf(one).expectedMillis - latencyOf(other).expectedMillis);
      const source = able.find(isPreferred) ?? able[0];
      if (source !== undefined) start(source);
      if (untried.size === 0) return;
      const fastest = Math.min(...sources.map((one) => latencyOf(one).millis));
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
