/**
 * The client side of a consumer group: a set of consumers that share the records of one named log. The group's state is
 * in the state machine (../state/group.ts). A consumer receives records in four steps:
 *
 * 1. It waits for an offer: a worker's answer to a long poll, which says that the group has records to hand out.
 * 2. It reserves records. This is a replicated operation, which returns only a token for the reservation.
 * 3. It reads which records the token stands for, and then reads their bytes.
 * 4. Just before it passes a record to the application, it tells the state machine to count one delivery of the record.
 */

import { onAbort } from '../../../base/abort.ts';
import { systemClock } from '../../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { interruptible, untilAborted } from '../../../base/interruptible.ts';
import { checkArgument, FUNCTION, integer, matching, optionsCheck, rule, SIGNAL } from '../../../base/options.ts';
import type { CallOptions, LogService } from '../../../node/client/log-service.ts';
import { type DeadLetter, encodeDeadLetter } from '../format/dead-letter.ts';
import {
  type DeadLetterRange,
  FROM_END,
  fitsDeadLetter,
  GROUP_LETTERS,
  GROUP_OPERATION,
  GROUP_STATS,
  GROUP_STATUS_QUERY,
  type GroupStatus,
  LETTERS_QUERY,
  MAX_PENDING,
  OFFER,
  OFFER_QUERY,
  type Offer,
  RESERVED,
  RESERVED_QUERY,
  SEND_BACK,
} from '../format/groups.ts';
import { NAME } from '../format/names.ts';
import { MAX_STORED_BYTES } from '../format/out-of-line.ts';
import type { Crowd } from './crowd.ts';
import type { Decoder } from './decoder.ts';
import { readLetters, readLocated } from './group-records.ts';
import { beginLoop } from './loop.ts';
import { ACK_MILLIS, Message, type Watch } from './message.ts';
import { watchMessage } from './message-watch.ts';
import type { RecordTraces } from './record-traces.ts';
import { Reservation, retry, type SendSettlement, type Taken } from './reservation.ts';
import { groupGone, type Sender } from './sender.ts';
import { WorkLoop, type WorkOptions } from './work.ts';

/** Options of `NamedLog.group`. For an existing group, each option that is given replaces the current setting. */
export interface GroupOptions {
  /**
   * Milliseconds that a consumer has to acknowledge a record before it is delivered again, up to 30 days.
   * @defaultValue 30000 ms
   */
  readonly ackMillis?: number;
  /**
   * Maximum number of records that consumers hold at a time: 1 to 10,000. Records that wait for a retry do not count.
   * With 1, work is done strictly in order, so a record that waits for a retry holds up all later records.
   * @defaultValue 1000
   */
  readonly maxPending?: number;
  /**
   * After this many failed deliveries, a record moves to `deadLetter`, which must be given too.
   *
   * A record can be delivered more often. If a consumer stops responding during `work`, or after `receive` has returned
   * several records, another record may have crashed it. Such a delivery counts only once the record has also missed a
   * deadline while it ran alone.
   * @defaultValue no bound
   */
  readonly maxDeliveries?: number;
  /** Name of the log to which a record moves, exactly once, after `maxDeliveries`. That log takes no other appends. */
  readonly deadLetter?: string;
  /**
   * Where a new group begins: an index, or `'end'` for records appended from now on. Ignored if the group exists.
   * @defaultValue `firstIndex`
   */
  readonly from?: number | 'end';
}

/** Options of `consume`. */
export interface ConsumeOptions {
  /**
   * Maximum number of records to fetch at a time: 1 to 1,000. A record's `ackMillis` starts to run when the caller gets
   * the record, not when it is fetched.
   * @defaultValue 1
   */
  readonly max?: number;
  /** Aborting this signal stops the wait for records, without an error. */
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

/** The result of `retryDeadLetters`. */
export interface Retried {
  /** Number of dead letters that were sent back to the group. */
  readonly count: number;
  /**
   * True if the call stopped early, because the group already has the maximum of 10,000 records that were sent back and
   * are not yet handled. Call again later.
   */
  readonly hasMore: boolean;
}

/** The part of `Access` (named-log.ts) that a group needs to reach the cluster. */
interface GroupAccess {
  readonly service: LogService;
  readonly crowd: Crowd;
  readonly sender: Sender;
  readonly traces: RecordTraces;
  read(query: Uint8Array, options?: CallOptions): Promise<Uint8Array>;
}

/** The longest that one request waits for records. Longer waits use several requests, so a dead worker is noticed. */
const LONGEST_WAIT_MILLIS = 10_000;
/** Extra time for the worker's answer. The deadline of a waiting request is its `waitMillis` plus this time. */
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
  /** The group's id. It is never refreshed, so that a new group with the same name is not mistaken for this group. */
  #id: Promise<number> | null = null;

  /** @internal */
  constructor(log: string, name: string, options: GroupOptions, access: GroupAccess, decode: Decoder<Value>) {
    checkArgument('name', name, A_NAME);
    checkGroupOptions(options);
    if ((options.maxDeliveries === undefined) !== (options.deadLetter === undefined))
      throw new ScriptoriumError('BAD_OPTION', 'give maxDeliveries and deadLetter together, so that no record is lost');
    if (options.deadLetter === log)
      throw new ScriptoriumError('BAD_OPTION', "deadLetter must be different from the group's own log");
    this.name = name;
    this.#log = log;
    this.#options = { ...options };
    this.#access = access;
    this.#decode = decode;
  }

  /**
   * Creates the group; the log need not exist yet. `work`, `receive` and `consume` also create it.
   * @example await orders.group('mail', { from: 'end' }).create();
   * @throws FULL (also if the log already has 100 groups), NO_QUORUM, HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED,
   * DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  async create(): Promise<void> {
    await this.#open();
  }

  /**
   * Calls `handler` for each record, and extends the record's deadline while the handler runs. If the handler returns,
   * the record is acknowledged. If it throws, the record is delivered again after a pause that grows with each attempt.
   * The loop keeps running while the cluster has no leader.
   *
   * A record whose consumers have stopped responding twice in a row may have crashed them. It is handled beside fewer
   * and fewer other records, and finally alone.
   *
   * `message.signal` is aborted when the handler should give up, because the work stops or the record is lost. A record
   * that a stop leaves unfinished is given back to the group, and its delivery is not counted.
   *
   * The loop ends when `signal` is aborted, when the client is closed, or when the log is closed and the group has
   * handled all its records. The promise resolves once the loop has ended and all handlers have finished.
   * @example await group.work(async ({ index }) => console.log(index), { concurrency: 8, signal });
   * @throws RANGE_GONE if unhandled records were trimmed (see `skipTrimmed`); GROUP_GONE, FULL, BAD_OPTION.
   */
  async work(handler: (message: Message<Value>) => unknown, options: WorkOptions<Value> = {}): Promise<void> {
    checkArgument('handler', handler, FUNCTION);
    const source = {
      service: this.#access.service,
      description: `group ${this.name} of ${this.#log}`,
      crowd: this.#access.crowd,
      decode: this.#decode,
      take: (max: number, signal: AbortSignal) => this.#takeWithRetries({ max, signal }),
    };
    await new WorkLoop(source, this.#access.traces.traced(this.#log, this.name, handler), options).run();
  }

  /**
   * Resolves with records that no consumer holds, as soon as there is one, or with an empty list after `waitMillis`.
   * Each returned record counts as delivered. Records that have missed their deadline twice in a row are returned in
   * smaller and smaller batches, and finally alone. If the call rejects, any records that it has taken become available again, after
   * `ackMillis` at the latest.
   * @example const messages = await group.receive({ max: 10, waitMillis: 20_000 });
   * @throws RANGE_GONE if unhandled records were trimmed (see `skipTrimmed`); LOG_CLOSED if no record will ever come;
   * GROUP_GONE, FULL, BAD_OPTION, NO_QUORUM, HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED, DEADLINE_BEFORE_SEND,
   * DEADLINE_EXCEEDED, CLOSED.
   */
  async receive(options: ReceiveOptions = {}): Promise<Message<Value>[]> {
    checkReceiveOptions(options);
    const { signal, end } = beginLoop(this.#access.service, options.signal);
    return await this.#receive({ ...options, signal }).finally(end);
  }

  async #receive(options: ReceiveOptions): Promise<Message<Value>[]> {
    const end = systemClock.now() + (options.waitMillis ?? 0);
    const watch: Watch = (message, reservation) => watchMessage(message, reservation, this.#access.service, undefined);
    for (;;) {
      const taken = await this.#take(options, end);
      try {
        const areDelivered = await Promise.all(taken.map(({ reservation }) => reservation.deliver(taken.length > 1)));
        const messages = taken
          .filter((_, position) => areDelivered[position])
          .map((one) => new Message(one, this.#decode, watch));
        if (messages.length > 0 || taken.length === 0 || systemClock.now() >= end) return messages;
      } catch (error) {
        // Not awaited: cancelling may have to wait for the cluster, and the caller has a deadline.
        void cancelAll(taken);
        throw error;
      }
    }
  }

  /**
   * Yields records and waits for more. Ends when `signal` is aborted, or when the log is closed and the group has
   * handled all its records. Keeps running while the cluster has no leader. Only yielded records count as delivered.
   * When the loop ends or is asked to, records that were fetched but not yielded are given back to the group. If the
   * client closes or a node's drain ends while the loop's body runs, its record is given back too, and is not counted.
   * @example for await (const message of group.consume({ signal })) await message.ack();
   * @throws RANGE_GONE if unhandled records were trimmed (see `skipTrimmed`); GROUP_GONE, FULL, BAD_OPTION, CLOSED.
   */
  consume(options: ConsumeOptions = {}): AsyncGenerator<Message<Value>, void> {
    return interruptible((ended) => this.#consume(options, ended));
  }

  async *#consume(options: ConsumeOptions, ended: AbortSignal): AsyncGenerator<Message<Value>, void> {
    checkConsumeOptions(options);
    const { service } = this.#access;
    const { signal, end } = beginLoop(service, options.signal, ended);
    const fetched: Taken[] = [];
    let current: Taken | null = null;
    const watch: Watch = (message, reservation) => watchMessage(message, reservation, service, options.signal);
    let isClosing = false;
    let givenBack: Promise<unknown> = Promise.resolve();
    const giveBack = (taken: readonly Taken[]): Promise<unknown> => {
      givenBack = Promise.all([givenBack, cancelAll(taken)]);
      return givenBack;
    };
    // The loop's body may go on for long, and this generator is suspended meanwhile.
    const forgetAbort = onAbort(signal, () => void giveBack(fetched.splice(0)));
    const forgetClose = service.onClose?.(() => {
      isClosing = true;
      return giveBack(fetched.splice(0).concat(current ?? []));
    });
    try {
      while (!signal.aborted) {
        if (isClosing) throw new ScriptoriumError('CLOSED', 'the client was closed');
        const next = fetched.shift();
        if (next === undefined) fetched.push(...(await this.#takeWithRetries({ ...options, signal })));
        else {
          current = next;
          if ((await next.reservation.deliverUnless(signal, false)) && !isClosing) {
            const message = new Message(next, this.#decode, watch);
            try {
              yield message;
            } finally {
              // The loop's body has given up because of the stop. If this fails, the record returns at its deadline.
              if (message.interruption?.code === 'ABORTED' && !next.reservation.isEnding)
                await message.release().catch(() => {});
            }
          }
          current = null;
        }
      }
    } catch (error) {
      const code = isScriptoriumError(error) ? error.code : null;
      if (code !== 'LOG_CLOSED' && !(code === 'CLOSED' && signal.aborted)) throw error;
    } finally {
      current = null;
      forgetAbort();
      await giveBack(fetched.splice(0));
      forgetClose?.();
      end();
    }
  }

  /**
   * Yields this group's dead letters, oldest first, except those that were trimmed or that `retryDeadLetters` has sent
   * back. `value` is the decoded record, as in `Message`.
   * @example for await (const { index, deliveries } of group.deadLetters()) console.log(index, deliveries);
   * @throws GROUP_GONE if there is no such group; NO_QUORUM, HALTED, DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  deadLetters(): AsyncGenerator<DeadLetter & { readonly value: Value }, void> {
    return interruptible((ended) => untilAborted([ended], () => this.#deadLetters(ended)));
  }

  async *#deadLetters(signal: AbortSignal): AsyncGenerator<DeadLetter & { readonly value: Value }, void> {
    const decode = this.#decode;
    const read = (query: Uint8Array): Promise<Uint8Array> => this.#access.read(query, { signal });
    const { letters } = await this.#letters(read);
    for await (const page of readLetters(read, { log: this.#log, group: this.name }, letters))
      for (const { letter } of page)
        yield {
          ...letter,
          get value() {
            return decode(letter.bytes);
          },
        };
  }

  /**
   * Sends the records that `deadLetters` yields back to this group. Other groups do not get them again. Each record
   * keeps its index, and its delivery count restarts at 1. No dead letter is sent back twice, so a retry is safe.
   * @example const { count } = await group.retryDeadLetters();
   * @throws GROUP_GONE, NO_QUORUM, HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED, DEADLINE_BEFORE_SEND,
   * DEADLINE_EXCEEDED, CLOSED.
   */
  async retryDeadLetters(): Promise<Retried> {
    const log = this.#log;
    const { sender, read } = this.#access;
    const { id, letters } = await this.#letters(read);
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
      const message = `${cause.message}; at least ${count} dead letters were sent back, and it is safe to call again`;
      throw new ScriptoriumError(cause.code, message, { outcome: 'unknown', cause });
    }
    return { count, hasMore: false };
  }

  /**
   * Resolves with the group's progress, or with null if there is no such group.
   * @example const lag = (await group.status())?.lag;
   * @throws NO_QUORUM, HALTED, DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  async status(): Promise<GroupStatus | null> {
    return GROUP_STATS.decode(await this.#access.read(GROUP_STATUS_QUERY.encode({ log: this.#log, group: this.name })));
  }

  /**
   * Skips the records that were trimmed from the log before the group had handled them. Resolves with their number.
   * @example const lost = await group.skipTrimmed();
   * @throws GROUP_GONE, NO_QUORUM, HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED, DEADLINE_BEFORE_SEND,
   * DEADLINE_EXCEEDED, CLOSED.
   */
  async skipTrimmed(): Promise<number> {
    const id = await this.#open();
    return await this.#access.sender.ask({ kind: GROUP_OPERATION.skipTrimmed, log: this.#log, id });
  }

  /**
   * Deletes the group and its progress. The log keeps its records, and the group's consumers get GROUP_GONE.
   * @example await group.delete();
   * @throws NO_QUORUM, HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED, DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  async delete(): Promise<void> {
    await this.#access.sender.ask({ kind: GROUP_OPERATION.remove, log: this.#log, group: this.name });
  }

  /** Resolves with the group's id. The first successful call also creates the group, or updates its settings. */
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

  /** Looks up where the group's dead letters are. Does not create a missing group, since the name may be misspelled. */
  async #letters(read: GroupAccess['read']): Promise<{ id: number; letters: DeadLetterRange }> {
    const found = GROUP_LETTERS.decode(await read(LETTERS_QUERY.encode({ log: this.#log, group: this.name })));
    if (found === null) throw new ScriptoriumError('GROUP_GONE', `${this.#log} has no group ${this.name}`);
    return found;
  }

  /** Calls `#take`, and retries temporary failures. A retry is safe, because reserving does not count as a delivery. */
  async #takeWithRetries(options: ConsumeOptions): Promise<Taken[]> {
    const take = () => this.#take(options, systemClock.now() + LONGEST_WAIT_MILLIS);
    return (await retry(take, () => options.signal?.aborted === true)) ?? [];
  }

  /** Reserves and reads up to `max` records. If there are none, waits until `end`, a time on `systemClock`. */
  async #take({ max = 1, signal }: ConsumeOptions, end: number): Promise<Taken[]> {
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

  /** Waits up to `millis` for the group to have work, and resolves with the offer. Null if `signal` is aborted. */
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
      throw new ScriptoriumError('LOG_CLOSED', `${this.#log} is closed, and group ${this.name} has handled all of it`);
    if (offer.trimmed === 0) return offer;
    const what = `${this.#log} has dropped ${offer.trimmed} records before group ${this.name} handled them`;
    throw new ScriptoriumError('RANGE_GONE', `${what}; call skipTrimmed() to continue without them`);
  }

  /** Reserves up to `max` records and reads their bytes. Records that cannot be read are given back. */
  async #reserve(id: number, offer: Offer, max: number): Promise<Taken[]> {
    const log = this.#log;
    const { sender, read } = this.#access;
    const token = await sender.ask({ kind: GROUP_OPERATION.receive, log, id, max });
    if (token === 0) return [];
    const send: SendSettlement = (what) => sender.ask({ log, id, ...what });
    const unread = new Map<number, Reservation>();
    const keptAlive: (() => void)[] = [];
    try {
      const reserved = RESERVED.decode(await read(RESERVED_QUERY.encode({ log, id, token })));
      for (const entry of reserved) {
        const reservation = new Reservation(entry, token, offer.ackMillis, send);
        unread.set(entry.index, reservation);
        // Keep renewing the reservation while the record's bytes are read. A read from a slow archive can take longer
        // than `ackMillis`. Without renewals, each reservation would then expire during its read, and consumers would
        // take the records from each other forever.
        keptAlive.push(reservation.keepAlive());
      }
      return (await readLocated(read, log, offer, reserved)).flatMap((record) => {
        const reservation = unread.get(record.index);
        unread.delete(record.index);
        return reservation === undefined ? [] : [{ reservation, record }];
      });
    } catch (cause) {
      if (!isScriptoriumError(cause)) throw cause;
      const what = 'records were reserved but could not be read; they will be offered again, with no delivery counted';
      const message = `${what}: ${cause.message}`;
      throw new ScriptoriumError(cause.code, message, { outcome: 'executed', cause });
    } finally {
      for (const end of keptAlive) end();
      await Promise.all([...unread.values()].map((reservation) => reservation.cancel()));
    }
  }

  /**
   * Moves the offer's records that have used up `maxDeliveries` to the dead-letter log, and resolves with how many were
   * moved. The state machine cannot read records that have been flushed to data blobs, so the consumer reads the bytes
   * and sends them along. A record that is too long for a command takes two operations; see `longDeadLetter` in
   * ../format/groups.ts.
   */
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

const cancelAll = (taken: readonly Taken[]): Promise<unknown> =>
  Promise.all(taken.map(({ reservation }) => reservation.cancel()));
