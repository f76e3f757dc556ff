/** The links to the scribes for one transfer of objects. A link is opened when it is needed, and again if it was lost. */
import { setStallAwareTimeout, systemClock } from '../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { badFrame } from '../../wire/byte-reader.ts';
import { encodeObjectMessage, type ObjectAnswer, type ObjectCall } from '../../wire/object-protocol.ts';
import type { PackAnswer, PackCall } from '../../wire/packs/protocol.ts';
import type { Access } from '../security.ts';
import type { Connection } from './connection.ts';
import { connectTo, statusOver } from './status-queries.ts';

/** How long a scribe's disk may take for one block. A process with a stalled disk still answers pings. */
const TIMEOUT_MILLIS = 60_000;
/** A block on a slow link delays the answer to a ping. Nobody waits this long unless the scribe is needed. */
const SILENCE_MILLIS = 5000;
/** How long the other scribes are waited for once enough have answered. A healthy one then need not catch up later. */
const GRACE_MILLIS = 200;

/** A scribe is asked for its zone again after this time: it may have been away, or another may have its address. */
const ZONE_MILLIS = 30_000;

type Answer = ObjectAnswer | PackAnswer;

/** Whoever answers requests for objects or packs: a scribe over a link, or a scribe's own disk. */
export interface ObjectHolder<Call = ObjectCall> {
  readonly address: string;
  call(call: Call): Promise<Answer>;
  /** True if it is known to be in the caller's zone. */
  isNear?(): boolean;
  /** Resolves when it has told its zone, or cannot. */
  locate?(): Promise<void>;
}

export class ObjectLink implements ObjectHolder<ObjectCall | PackCall> {
  readonly address: string;
  readonly #access: Access;
  readonly #closing = new AbortController();
  #connection: Promise<Connection> | null = null;
  #isNear = false;
  #askZoneAt = 0;
  #located = Promise.resolve();

  constructor(access: Access, address: string) {
    this.#access = access;
    this.address = address;
  }

  /** Calls are sent in their order. Rejects with the scribe's refusal, or like `Connection.request`. */
  async call(call: ObjectCall | PackCall): Promise<Answer> {
    this.#closing.signal.throwIfAborted();
    this.#connection ??= this.#connect();
    const connection = await this.#connection;
    const cancel = setStallAwareTimeout(systemClock, TIMEOUT_MILLIS, () => connection.close());
    const reply = await connection.request((request) => encodeObjectMessage({ ...call, request })).finally(cancel);
    if (reply.kind !== 'failure') return reply as Answer;
    throw new ScriptoriumError(reply.code, reply.message, { outcome: reply.outcome });
  }

  /** Never waits: the first call asks the scribe, and later ones have its answer. */
  isNear(): boolean {
    void this.locate();
    return this.#isNear;
  }

  locate(): Promise<void> {
    const { zone } = this.#access;
    if (zone === undefined || this.#closing.signal.aborted || systemClock.now() < this.#askZoneAt) return this.#located;
    this.#askZoneAt = systemClock.now() + ZONE_MILLIS;
    this.#connection ??= this.#connect();
    const told = this.#connection.then(statusOver).catch(() => null);
    this.#located = told.then((status) => {
      this.#isNear = status?.zone === zone;
    });
    return this.#located;
  }

  close(): void {
    this.#closing.abort(new ScriptoriumError('CLOSED', 'the transfer has ended'));
    this.#connection?.then(
      (connection) => connection.close(),
      () => {},
    );
  }

  async #connect(): Promise<Connection> {
    try {
      const options = { responseTimeoutMillis: SILENCE_MILLIS, signal: this.#closing.signal };
      const connection = await connectTo(this.address, this.#access, options);
      connection.onClosed(() => {
        this.#connection = null;
      });
      return connection;
    } catch (error) {
      this.#connection = null;
      throw error;
    }
  }
}

/** Closed when `signal` is aborted, which fails all calls, or else by `close`. */
export class ObjectLinks {
  readonly all: readonly ObjectLink[];
  readonly #signal: AbortSignal | undefined;

  constructor(access: Access, scribes: readonly string[], signal?: AbortSignal) {
    signal?.throwIfAborted();
    this.all = [...new Set(scribes)].map((address) => new ObjectLink(access, address));
    this.#signal = signal;
    signal?.addEventListener('abort', this.close);
  }

  readonly close = (): void => {
    this.#signal?.removeEventListener('abort', this.close);
    for (const link of this.all) link.close();
  };
}

/** Lends links to `use`. If `signal` is aborted, rejects with its reason. */
export async function withLinks<T>(
  access: Access,
  scribes: readonly string[],
  signal: AbortSignal | undefined,
  use: (links: readonly ObjectLink[]) => Promise<T>,
): Promise<T> {
  const links = new ObjectLinks(access, scribes, signal);
  try {
    return await use(links.all);
  } catch (error) {
    signal?.throwIfAborted();
    throw error;
  } finally {
    links.close();
  }
}

export async function ask<Call extends ObjectCall | PackCall, Kind extends Answer['kind']>(
  holder: ObjectHolder<Call>,
  call: NoInfer<Call>,
  expected: Kind,
): Promise<Extract<Answer, { kind: Kind }>> {
  const answer = await holder.call(call);
  if (answer.kind !== expected) throw badFrame(`${answer.kind} in answer to ${call.kind}`);
  return answer as Extract<Answer, { kind: Kind }>;
}

export interface Failed {
  readonly address: string;
  readonly error: unknown;
}

/** Codes that say less than any other. RANGE_GONE is last: "there is none" is only true if every scribe says so. */
const VAGUE = ['UNREACHABLE', 'CONNECTION_LOST', 'CORRUPT', 'RANGE_GONE'];

/** One error for the failures of several scribes. It names them all, and has the code that says most. */
export function failure(what: string, failed: readonly Failed[], outcome: 'not-executed' | 'unknown'): Error {
  const codes = failed.map(({ error }) => (isScriptoriumError(error) ? error.code : 'IO_ERROR'));
  const [code = 'UNREACHABLE'] = codes.sort((one, other) => VAGUE.indexOf(one) - VAGUE.indexOf(other));
  const reasons = failed.map(({ address, error }) => {
    const reason = error instanceof Error ? error.message : String(error);
    return reason.includes(address) ? reason : `${address}: ${reason}`;
  });
  return new ScriptoriumError(code, `${what} (${reasons.join('; ') || 'too few scribes are known'})`, { outcome });
}

export interface Gathered<T> {
  readonly answers: readonly T[];
  readonly failed: readonly Failed[];
}

/** Does `act` for each scribe at once. Resolves when all have ended, or shortly after `enough` of them have succeeded. */
export function gather<Scribe extends { readonly address: string }, T>(
  scribes: readonly Scribe[],
  enough: number,
  act: (scribe: Scribe) => Promise<T>,
): Promise<Gathered<T>> {
  return new Promise((resolve) => {
    const answers: T[] = [];
    const failed: Failed[] = [];
    let cancel: (() => void) | null = null;
    const end = (): void => resolve({ answers: [...answers], failed: [...failed] });
    const check = (): void => {
      if (answers.length + failed.length === scribes.length) {
        cancel?.();
        end();
      } else if (answers.length >= enough || scribes.length - failed.length < enough)
        cancel ??= setStallAwareTimeout(systemClock, GRACE_MILLIS, end);
    };
    for (const scribe of scribes)
      void act(scribe)
        .then(
          (answer) => answers.push(answer),
          (error: unknown) => failed.push({ address: scribe.address, error }),
        )
        .then(check);
    check();
  });
}
