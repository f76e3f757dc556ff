/**
 * A consumer group, as its consumers see it. To receive is to wait for an offer (a read), to reserve records (an operation,
 * whose answer is only a token), to read what the token stands for, and to count each delivery as it is handed out.
 */

import { systemClock } from '../../../base/clock.ts';
import type { Semaphore } from '../../../base/concurrency.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { checkArgument, FUNCTION, integer, matching, optionsCheck, rule, SIGNAL } from '../../../base/options.ts';
import type { CallOptions, LogService } from '../../../node/client/log-service.ts';
import { MAX_STORED_BYTES } from '../format/out-of-line.ts';
import { type DeadLetter, encodeDeadLetter } from '../format/dead-letter.ts';
import {
  FROM_END,
  fitsDeadLetter,
  GROUP_STATS,
  GROUP_LETTERS,
  GROUP_OPERATION,
  GROUP_STATUS_QUERY,
  type GroupStatus,
  LETTERS_QUERY,
  type DeadLetterRange,
  MAX_PENDING,
  OFFER,
  OFFER_QUERY,
  type Offer,
  RESERVED,
  RESERVED_QUERY,
  SEND_BACK,
} from '../format/groups.ts';
import { NAME } from '../format/names.ts';
import type { Decoder } from './decoder.ts';
import { readLetters, readLocated } from './group-records.ts';
import { beginLoop } from './loop.ts';
import { ACK_MILLIS, Message, type SendSettlement } from './message.ts';
import { Reservation, retry, type Taken } from './reservation.ts';
import { groupGone, type Sender } from './sender.ts';
import { WorkLoop, type WorkOptions } from './work.ts';

/** Options of `NamedLog.group`. Those that are given replace the settings of a group that exists; the others stay. */
export interface GroupOptions {
  /**
   * Milliseconds that a consumer has to acknowledge a record before it is delivered again, up to 30 days.
   * @defaultValue 30000 ms
   */
  readonly ackMillis?: number;
  /**
   * Maximum number of records that are delivered and not acknowledged: 1 to 10,000. With 1, work is done in order.
   * @defaultValue 1000
   */
  readonly maxPending?: number;
  /**
   * After so many deliveries without an acknowledgement, a record moves to `deadLetter`, which must be given too. With 1,
   * there is a second if a consumer falls silent over the first in `work` or in a batch: its handler may never have begun.
   * @defaultValue no bound
   */
  readonly maxDeliveries?: number;
  /** Name of the log that gets each exhausted record once, and takes no other appends. See `deadLetters`. */
  readonly deadLetter?: string;
  /**
   * Where a new group begins: an index, or `'end'` for what is appended from then on. A group that exists goes on.
   * @defaultValue `firstIndex`
   */
  readonly from?: number | 'end';
}

/** Options of `consume`. */
export interface ConsumeOptions {
  /**
   * Maximum number of records that are taken at once: 1 to 1,000. The deadline of each begins when it is handed out.
   * @defaultValue 1
   */
  readonly max?: number;
  /** Ends the waiting, without an error. */
  readonly signal?: AbortSignal;
}

/** Options of `receive`. */
export interface ReceiveOptions extends ConsumeOptions {
  /**
   * Milliseconds to wait if there is no record.
   * @defaultValue 0 ms
   */
  readonly waitMillis?: number;
}

/** What `retryDeadLetters` has done. */
export interface Retried {
  /** Number of dead letters that it has sent back. */
  readonly count: number;
  /** Some are left, since 10,000 that were sent back wait already. Call again when the group has worked on those. */
  readonly hasMore: boolean;
}

interface GroupAccess {
  readonly service: LogService;
  readonly suspects: Semaphore;
  readonly sender: Sender;
  read(query: Uint8Array, options?: CallOptions): Promise<Uint8Array>;
}

/** A longer wait is made of several, so that a worker that has fallen silent is noticed. */
const LONGEST_WAIT_MILLIS = 10_000;
const ANSWER_MILLIS = 5000;

const A_NAME = matching('1 to 200 characters of ASCII without spaces', NAME);
const CONSUME_RULES = { max: integer(1, 1000), signal: SIGNAL };
const checkConsumeOptions = optionsCheck<ConsumeOptions>(CONSUME_RULES);
const checkReceiveOptions = optionsCheck<ReceiveOptions>({ ...CONSUME_RULES, waitMillis: integer(0) });
const checkGroupOptions = optionsCheck<GroupOptions>({
  ackMillis: ACK_MILLIS,
  maxPending: integer(1, MAX_PENDING),
  maxDeliveries: integer(1, 1_000_000),
  deadLetter: A_NAME,
  from: rule("an index from 1 on, or 'end'", (value) => value === 'end' || integer(1).accepts(value)),
});

/** Consumers that share the records of a log. Each record is delivered until one of them acknowledges it. */
export class ConsumerGroup<Value = Uint8Array> {
  /** The group's name within its log. */
  readonly name: string;
  readonly #log: string;
  readonly #options: GroupOptions;
  readonly #access: GroupAccess;
  readonly #decode: Decoder<Value>;
  /** Kept for good, so that a later group of the same name is never taken for this one. */
  #id: Promise<number> | null = null;

  /** @internal */
  constructor(log: string, name: string, options: GroupOptions, access: GroupAccess, decode: Decoder<Value>) {
    checkArgument('name', name, A_NAME);
    checkGroupOptions(options);
    if ((options.maxDeliveries === undefined) !== (options.deadLetter === undefined))
      throw new ScriptoriumError('BAD_OPTION', 'give maxDeliveries and deadLetter together, so that no record is lost');
    if (options.deadLetter === log) throw new ScriptoriumError('BAD_OPTION', 'deadLetter must be another log');
    this.name = name;
    this.#log = log;
    this.#options = { ...options };
    this.#access = access;
    this.#decode = decode;
  }

  /**
   * Makes the group; the log need not exist yet. `work`, `receive` and `consume` do that too.
   * @example await orders.group('mail', { from: 'end' }).create();
   * @throws FULL, also beyond 100 groups in a log; NO_QUORUM, HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED,
   * DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  async create(): Promise<void> {
    await this.#open();
  }

  /**
   * Calls `handler` for each record, and extends the deadline while it runs. If it returns, the record is acknowledged; if it
   * throws, the record comes again after a growing pause. A record over which a consumer has fallen silent is tried alone.
   * Outlives a time without a leader. Resolves when the last handler has ended after `signal` was aborted, the client was
   * closed, or the log was closed and the group is done with it.
   * @example await group.work(async ({ index }) => console.log(index), { concurrency: 8, signal });
   * @throws RANGE_GONE until `skipTrimmed`; GROUP_GONE, FULL, BAD_OPTION.
   */
  async work(handler: (message: Message<Value>) => unknown, options: WorkOptions<Value> = {}): Promise<void> {
    checkArgument('handler', handler, FUNCTION);
    const source = {
      service: this.#access.service,
      description: `group ${this.name} of ${this.#log}`,
      suspects: this.#access.suspects,
      take: (max: number, signal: AbortSignal) => this.#takeWithRetries({ max, signal }),
    };
    await new WorkLoop(source, handler, options).run();
  }

  /**
   * Resolves with the oldest records that nobody holds, as soon as there is one; with none if the time is up. Each counts as
   * delivered. One whose deadline has passed before comes alone. If it rejects, records that it may have taken come again,
   * after `ackMillis` at the latest.
   * @example const messages = await group.receive({ max: 10, waitMillis: 20_000 });
   * @throws RANGE_GONE until `skipTrimmed`; LOG_CLOSED if no record will ever come; GROUP_GONE, FULL, BAD_OPTION,
   * NO_QUORUM, HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED, DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  async receive(options: ReceiveOptions = {}): Promise<Message<Value>[]> {
    checkReceiveOptions(options);
    const { signal, end } = beginLoop(this.#access.service, options.signal);
    return await this.#receive({ ...options, signal }).finally(end);
  }

  async #receive(options: ReceiveOptions): Promise<Message<Value>[]> {
    const end = systemClock.now() + (options.waitMillis ?? 0);
    for (;;) {
      const taken = await this.#take(options, end);
      try {
        const areDelivered = await Promise.all(taken.map(({ reservation }) => reservation.deliver(taken.length > 1)));
        const messages = taken.filter((_, position) => areDelivered[position]).map(({ message }) => message);
        if (messages.length > 0 || taken.length === 0 || systemClock.now() >= end) return messages;
      } catch (error) {
        void cancelAll(taken); // it may have to wait for the cluster, and the caller has a deadline
        throw error;
      }
    }
  }

  /**
   * Yields records and waits for more, until `signal` is aborted, or the log is closed and the group is done with it. It
   * outlives a time without a leader. Only what is yielded counts as delivered; when the loop is left, the rest is given back.
   * @example for await (const message of group.consume({ signal })) await message.ack();
   * @throws RANGE_GONE until `skipTrimmed`; GROUP_GONE, FULL, BAD_OPTION, CLOSED.
   */
  async *consume(options: ConsumeOptions = {}): AsyncGenerator<Message<Value>, void> {
    checkConsumeOptions(options);
    let taken: Taken<Value>[] = [];
    const { signal, end } = beginLoop(this.#access.service, options.signal);
    try {
      while (!signal.aborted) {
        const next = taken.shift();
        if (next === undefined) taken = await this.#takeWithRetries({ ...options, signal });
        else if (await next.reservation.deliverUnless(signal, false)) yield next.message;
      }
    } catch (error) {
      const code = isScriptoriumError(error) ? error.code : null;
      if (code !== 'LOG_CLOSED' && !(code === 'CLOSED' && signal.aborted)) throw error;
    } finally {
      await cancelAll(taken).finally(end);
    }
  }

  /**
   * Yields the dead letters of this group that were neither sent back nor trimmed, the oldest first. `value` is that of `Message`.
   * @example for await (const { index, deliveries } of group.deadLetters()) console.log(index, deliveries);
   * @throws GROUP_GONE if there is no such group; NO_QUORUM, HALTED, DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  async *deadLetters(): AsyncGenerator<DeadLetter & { readonly value: Value }, void> {
    const decode = this.#decode;
    const { letters } = await this.#letters();
    for await (const page of readLetters(this.#access.read, { log: this.#log, group: this.name }, letters))
      for (const { letter } of page)
        yield {
          ...letter,
          get value() {
            return decode(letter.bytes);
          },
        };
  }

  /**
   * Sends back what `deadLetters` yields, to this group only. Each record keeps its index, and its deliveries count from 1
   * again. No letter is sent back twice, so after an error, just call again.
   * @example const { count } = await group.retryDeadLetters();
   * @throws GROUP_GONE, NO_QUORUM, HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED, DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED,
   * CLOSED.
   */
  async retryDeadLetters(): Promise<Retried> {
    const log = this.#log;
    const { sender, read } = this.#access;
    const { id, letters } = await this.#letters();
    const operation = { kind: GROUP_OPERATION.sendBack, log, id, logId: letters.logId };
    let count = 0;
    let after = 0;
    try {
      for await (const page of readLetters(read, { log, group: this.name }, letters)) {
        const asked = page.map(({ at, letter: { index } }, position) =>
          sender.ask({ ...operation, after: page[position - 1]?.at ?? after, letter: at, index }),
        );
        const answers = await Promise.all(asked);
        count += answers.filter((answer) => answer === SEND_BACK.done).length;
        if (answers.includes(SEND_BACK.later)) return { count, hasMore: true };
        after = page.at(-1)?.at ?? after;
      }
    } catch (cause) {
      if (!isScriptoriumError(cause)) throw cause;
      const message = `${cause.message}; at least ${count} dead letters were sent back, and it is safe to repeat this`;
      throw new ScriptoriumError(cause.code, message, { outcome: 'unknown', cause });
    }
    return { count, hasMore: false };
  }

  /**
   * How far the group has come; null if there is no such group.
   * @example const lag = (await group.status())?.lag;
   * @throws NO_QUORUM, HALTED, DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  async status(): Promise<GroupStatus | null> {
    return GROUP_STATS.decode(
      await this.#access.read(GROUP_STATUS_QUERY.encode({ log: this.#log, group: this.name })),
    );
  }

  /**
   * Gives up the records that the log dropped before the group was done with them, and resolves with their number.
   * @example const lost = await group.skipTrimmed();
   * @throws GROUP_GONE, NO_QUORUM, HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED, DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED,
   * CLOSED.
   */
  async skipTrimmed(): Promise<number> {
    const id = await this.#open();
    return await this.#access.sender.ask({ kind: GROUP_OPERATION.skipTrimmed, log: this.#log, id });
  }

  /**
   * Forgets how far the group has come. The log keeps its records, and the group's consumers get GROUP_GONE.
   * @example await group.delete();
   * @throws NO_QUORUM, HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED, DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  async delete(): Promise<void> {
    await this.#access.sender.ask({ kind: GROUP_OPERATION.remove, log: this.#log, group: this.name });
  }

  #open(): Promise<number> {
    const { from = 0, ackMillis = 0, maxPending = 0, maxDeliveries = 0, deadLetter = '' } = this.#options;
    this.#id ??= this.#access.sender
      .ask({
        kind: GROUP_OPERATION.open,
        log: this.#log,
        group: this.name,
        from: from === 'end' ? FROM_END : from,
        settings: { ackMillis, maxPending, maxDeliveries, deadLetter },
      })
      .catch((error: unknown) => {
        this.#id = null;
        throw error;
      });
    return this.#id;
  }

  /** Does not make the group: its name may be a typing error. */
  async #letters(): Promise<{ id: number; letters: DeadLetterRange }> {
    const found = GROUP_LETTERS.decode(
      await this.#access.read(LETTERS_QUERY.encode({ log: this.#log, group: this.name })),
    );
    if (found === null) throw new ScriptoriumError('GROUP_GONE', `${this.#log} has no group ${this.name}`);
    return found;
  }

  /** What a failed attempt may have reserved counts as no delivery, so it is safe to ask again. */
  async #takeWithRetries(options: ConsumeOptions): Promise<Taken<Value>[]> {
    const take = () => this.#take(options, systemClock.now() + LONGEST_WAIT_MILLIS);
    return (await retry(take, () => options.signal?.aborted === true)) ?? [];
  }

  /** Waits for records until the time `end`. */
  async #take({ max = 1, signal }: ConsumeOptions, end: number): Promise<Taken<Value>[]> {
    const id = await this.#open();
    for (;;) {
      const offer = await this.#offer(id, max, Math.max(0, Math.ceil(end - systemClock.now())), signal);
      if (offer === null) return [];
      const moved = await this.#moveDeadLetters(id, offer);
      const taken = offer.ready === 0 ? [] : await this.#reserve(id, offer, max);
      if (signal?.aborted === true) return await cancelAll(taken).then(() => []);
      if (taken.length > 0 || (moved === 0 && systemClock.now() >= end)) return taken;
    }
  }

  /** Null if `signal` is aborted. */
  async #offer(id: number, max: number, millis: number, signal: AbortSignal | undefined): Promise<Offer | null> {
    const waitMillis = Math.min(millis, LONGEST_WAIT_MILLIS);
    const query = OFFER_QUERY.encode({ log: this.#log, id, nowMillis: 0, max, waitMillis });
    const options = {
      ...(signal && { signal }),
      ...(waitMillis > 0 && { deadlineMillis: waitMillis + ANSWER_MILLIS }),
    };
    const answer = await this.#access.read(query, options).catch((error: unknown) => {
      if (signal?.aborted !== true) throw error;
    });
    if (answer === undefined || signal?.aborted === true) return null;
    const offer = OFFER.decode(answer);
    if (offer === null) throw groupGone(this.#log);
    if (offer.isOver)
      throw new ScriptoriumError('LOG_CLOSED', `${this.#log} is closed, and the group ${this.name} is done with it`);
    if (offer.trimmed === 0) return offer;
    const what = `${this.#log} has dropped ${offer.trimmed} records that the group ${this.name} was not done with`;
    throw new ScriptoriumError('RANGE_GONE', `${what}; skipTrimmed() goes on without them`);
  }

  async #reserve(id: number, offer: Offer, max: number): Promise<Taken<Value>[]> {
    const log = this.#log;
    const { sender, read } = this.#access;
    const token = await sender.ask({ kind: GROUP_OPERATION.receive, log, id, max });
    if (token === 0) return [];
    const send: SendSettlement = (what) => sender.ask({ log, id, ...what });
    const unread = new Map<number, { reservation: Reservation; deliveries: number }>();
    const keptAlive: (() => void)[] = [];
    try {
      const reserved = RESERVED.decode(await read(RESERVED_QUERY.encode({ log, id, token })));
      for (const one of reserved) {
        const reservation = new Reservation(one, token, offer.ackMillis, send);
        unread.set(one.index, { reservation, deliveries: one.deliveries + 1 });
        // Else consumers of a slow archive would take the records from each other for ever.
        keptAlive.push(reservation.keepAlive());
      }
      return (await readLocated(read, log, offer, reserved)).flatMap((record) => {
        const found = unread.get(record.index);
        if (found === undefined) return [];
        unread.delete(record.index);
        return [
          { reservation: found.reservation, message: new Message(record, found.deliveries, token, send, this.#decode) },
        ];
      });
    } catch (cause) {
      if (!isScriptoriumError(cause)) throw cause;
      const message = `records were taken but not read; they come again, and no delivery is counted: ${cause.message}`;
      throw new ScriptoriumError(cause.code, message, { outcome: 'executed', cause });
    } finally {
      for (const end of keptAlive) end();
      await cancelAll([...unread.values()]);
    }
  }

  /** The bytes may be on the scribes, so the operation brings them. Resolves with the number of records that moved. */
  async #moveDeadLetters(id: number, offer: Offer): Promise<number> {
    const log = this.#log;
    const { sender, read } = this.#access;
    const moves = (await readLocated(read, log, offer, offer.exhausted)).map(async ({ index, bytes }) => {
      const move = { kind: GROUP_OPERATION.deadLetter, log, id, index };
      if (fitsDeadLetter(log, bytes)) return await sender.ask({ ...move, record: bytes });
      const { details: [deliveries, asJson] = [] } = await sender.send({ ...move, record: null });
      if (deliveries === undefined) return 0;
      const letter = encodeDeadLetter({ log, group: this.name, index, deliveries, bytes }, asJson === 1);
      return letter.length > MAX_STORED_BYTES
        ? 0
        : await sender.ask({ ...move, kind: GROUP_OPERATION.longDeadLetter, records: [letter] });
    });
    return (await Promise.all(moves)).filter((value) => value === 1).length;
  }
}

const cancelAll = (taken: readonly { reservation: Reservation }[]): Promise<unknown> =>
  Promise.all(taken.map(({ reservation }) => reservation.cancel()));
