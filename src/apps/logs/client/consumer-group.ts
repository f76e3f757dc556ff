/**
 * A consumer group, as its consumers see it. To receive is to wait for an offer (a read), to take records (an operation,
 * whose answer is only a token), and to read what the token stands for.
 */
import {
  type CallOptions,
  checkArgument,
  isScriptoriumError,
  optionsCheck,
  pause,
  rules,
  ScriptoriumError,
  systemClock,
} from '../../../service.ts';
import { MAX_STORED_BYTES } from '../format/body.ts';
import { encodeDeadLetter } from '../format/dead-letter.ts';
import {
  DELIVERY,
  DELIVERY_QUERY,
  FROM_END,
  fitsDeadLetter,
  GROUP_FIGURES,
  GROUP_OPERATION,
  GROUP_STATUS_QUERY,
  type GroupStatus,
  MAX_PENDING,
  OFFER,
  OFFER_QUERY,
  type Offer,
} from '../format/groups.ts';
import { NAME } from '../format/names.ts';
import type { LogRecord } from '../format/queries.ts';
import { ACK_MILLIS, Message } from './message.ts';
import { readPage } from './page-fetcher.ts';
import { groupGone, type Sender } from './sender.ts';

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
   * After so many deliveries without an acknowledgement, a record moves to `deadLetter`, which must be given too.
   * @defaultValue no bound
   */
  readonly maxDeliveries?: number;
  /**
   * Name of the log that gets each exhausted record once. See `parseDeadLetter`.
   * @defaultValue none
   */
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
   * Maximum number of records that are taken at once: 1 to 1,000. The deadlines of all of them begin then.
   * @defaultValue 1
   */
  readonly max?: number;
  /**
   * Ends the waiting, without an error.
   * @defaultValue none
   */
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

interface GroupAccess {
  readonly sender: Sender;
  read(query: Uint8Array, options?: CallOptions): Promise<Uint8Array>;
}

/** A longer wait is made of several, so that a worker that has fallen silent is noticed. */
const LONGEST_WAIT_MILLIS = 10_000;
const ANSWER_MILLIS = 5000;
const RETRY_MILLIS = 100;

const A_NAME = rules.matching('1 to 200 characters of ASCII without spaces', NAME);
const CONSUME_RULES = { max: rules.integer(1, 1000), signal: rules.SIGNAL };
const checkConsumeOptions = optionsCheck<ConsumeOptions>(CONSUME_RULES);
const checkReceiveOptions = optionsCheck<ReceiveOptions>({ ...CONSUME_RULES, waitMillis: rules.integer(0) });
const checkGroupOptions = optionsCheck<GroupOptions>({
  ackMillis: ACK_MILLIS,
  maxPending: rules.integer(1, MAX_PENDING),
  maxDeliveries: rules.integer(1, 1_000_000),
  deadLetter: A_NAME,
  from: rules.rule("an index from 1 on, or 'end'", (value) => value === 'end' || rules.integer(1).accepts(value)),
});

/** Consumers that share the records of a log. Each record is delivered until one of them acknowledges it. */
export class ConsumerGroup {
  readonly name: string;
  readonly #log: string;
  readonly #options: GroupOptions;
  readonly #access: GroupAccess;
  /** Kept for good, so that a later group of the same name is never taken for this one. */
  #id: Promise<number> | null = null;

  /** @internal */
  constructor(log: string, name: string, options: GroupOptions, access: GroupAccess) {
    checkArgument('name', name, A_NAME);
    checkGroupOptions(options);
    if ((options.maxDeliveries === undefined) !== (options.deadLetter === undefined))
      throw new ScriptoriumError('BAD_OPTION', 'give maxDeliveries and deadLetter together, so that no record is lost');
    if (options.deadLetter === log) throw new ScriptoriumError('BAD_OPTION', 'deadLetter must be another log');
    this.name = name;
    this.#log = log;
    this.#options = { ...options };
    this.#access = access;
  }

  /**
   * Makes the group; the log need not exist yet. `receive` and `consume` do that too.
   * @example await orders.group('mail', { from: 'end' }).create();
   * @throws FULL, also beyond 100 groups in a log; NO_QUORUM, HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED,
   * DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  async create(): Promise<void> {
    await this.#open();
  }

  /**
   * Resolves with the oldest records that nobody holds, as soon as there is one; with none if the time is up. If it
   * rejects, records that it may have taken are delivered again after `ackMillis`.
   * @example const messages = await group.receive({ max: 10, waitMillis: 20_000 });
   * @throws RANGE_GONE until `skipTrimmed`; LOG_CLOSED if no record will ever come; GROUP_GONE, FULL, BAD_OPTION,
   * NO_QUORUM, HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED, DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  async receive(options: ReceiveOptions = {}): Promise<Message[]> {
    checkReceiveOptions(options);
    const { max = 1, waitMillis = 0, signal } = options;
    const id = await this.#open();
    const end = systemClock.now() + waitMillis;
    for (;;) {
      const offer = await this.#offer(id, max, Math.max(0, Math.ceil(end - systemClock.now())), signal);
      if (offer === null) return [];
      const moved = await this.#moveDeadLetters(id, offer);
      const messages = offer.ready === 0 ? [] : await this.#take(id, offer.logId, max);
      if (messages.length > 0 || (moved === 0 && systemClock.now() >= end)) return messages;
    }
  }

  /**
   * Yields records and waits for more, until `signal` is aborted, or the log is closed and the group is done with it. It
   * outlives a time without a leader. When the loop is left, records that were taken and not yielded are given back.
   * @example for await (const message of group.consume({ signal })) await message.ack();
   * @throws RANGE_GONE until `skipTrimmed`; GROUP_GONE, FULL, BAD_OPTION, CLOSED.
   */
  async *consume(options: ConsumeOptions = {}): AsyncGenerator<Message, void> {
    checkConsumeOptions(options);
    let taken: Message[] = [];
    try {
      while (options.signal?.aborted !== true) {
        const message = taken.shift();
        if (message !== undefined) yield message;
        else taken = await this.receive({ ...options, waitMillis: LONGEST_WAIT_MILLIS }).catch(noneIfPassing);
      }
    } catch (error) {
      if (!isScriptoriumError(error) || error.code !== 'LOG_CLOSED') throw error;
    } finally {
      // What cannot be given back comes back at its deadline.
      await Promise.allSettled(taken.map((message) => message.release()));
    }
  }

  /**
   * How far the group has come; null if there is no such group.
   * @example const lag = (await group.status())?.lag;
   * @throws NO_QUORUM, HALTED, DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  async status(): Promise<GroupStatus | null> {
    return GROUP_FIGURES.decode(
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

  async #take(id: number, logId: number, max: number): Promise<Message[]> {
    const { sender } = this.#access;
    const log = this.#log;
    const token = await sender.ask({ kind: GROUP_OPERATION.receive, log, id, max });
    if (token === 0) return [];
    try {
      const delivered = DELIVERY.decode(await this.#access.read(DELIVERY_QUERY.encode({ log, id, token })));
      const counts = new Map(delivered.map(({ index, deliveries }) => [index, deliveries]));
      return (await this.#records(logId, [...counts.keys()])).map(
        (record) =>
          new Message(record, counts.get(record.index) as number, token, (what) => sender.ask({ log, id, ...what })),
      );
    } catch (cause) {
      if (!isScriptoriumError(cause)) throw cause;
      const message = `records were taken but not read, and come back at their deadline: ${cause.message}`;
      throw new ScriptoriumError(cause.code, message, { outcome: 'executed', cause });
    }
  }

  /** The bytes may be on the scribes, so the operation brings them. Resolves with the number of records that moved. */
  async #moveDeadLetters(id: number, { logId, exhausted }: Offer): Promise<number> {
    const [log, { sender }] = [this.#log, this.#access];
    const moves = (await this.#records(logId, exhausted)).map(async ({ index, bytes }) => {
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

  /** Leaves out what was trimmed or deleted meanwhile: the group still has it pending, so the next offer tells of it. */
  async #records(logId: number, indexes: readonly number[]): Promise<LogRecord[]> {
    const runs = runsOf(indexes).map(async ({ from, end }) => {
      const records: LogRecord[] = [];
      for (let next = from; next < end; next = from + records.length) {
        const query = { log: this.#log, from: next, sinceMillis: 0, limit: end - next, waitMillis: 0 };
        const page = await readPage(this.#access.read, query);
        if (page.id !== logId || page.firstIndex > next || page.records.length === 0) break;
        records.push(...page.records);
      }
      return records;
    });
    return (await Promise.all(runs)).flat();
  }
}

/** Joins ascending indexes that follow each other. */
function runsOf(indexes: readonly number[]): { from: number; end: number }[] {
  const runs: { from: number; end: number }[] = [];
  for (const index of indexes) {
    const last = runs.at(-1);
    if (last?.end === index) last.end++;
    else runs.push({ from: index, end: index + 1 });
  }
  return runs;
}

/** Records that a failed `receive` may have taken come back at their deadline, so it is safe to ask again. */
async function noneIfPassing(error: unknown): Promise<Message[]> {
  if (!isScriptoriumError(error) || ['CLOSED', 'FULL', 'BAD_FRAME', 'CORRUPT'].includes(error.code)) throw error;
  if (!(error.retriable || error.outcome !== 'not-executed' || error.code.startsWith('DEADLINE_'))) throw error;
  await pause(RETRY_MILLIS);
  return [];
}
