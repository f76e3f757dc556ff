/**
 * `NamedLogs`, the entry point of the client library for named logs. It creates `NamedLog` objects, and owns the
 * helpers that those objects share, so that using many logs takes few requests:
 *
 * - sender.ts batches the changes of all logs into commands.
 * - page-fetcher.ts fetches pages (the answers to reads), from a worker or directly from the scribes.
 * - long-polls.ts lets followers wait for new records; follow.ts and prefix-follower.ts build on it.
 * - position.ts tracks a reader's place in a log, and detects gaps.
 *
 * For consumer groups, start reading at consumer-group.ts. ../module.ts describes the design as a whole.
 */

import { Semaphore } from '../../../base/concurrency.ts';
import { checkArgument, FUNCTION, matching, optionsCheck, withMethods } from '../../../base/options.ts';
import { CALL_RULES, type LogService } from '../../../node/client/log-service.ts';
import { NAMES } from '../format/names.ts';
import { NAME_OR_NOTHING, OPERATION } from '../format/operations.ts';
import { LIST_QUERY } from '../format/queries.ts';
import { asBytes, type Decoder } from './decoder.ts';
import { pollsOfLogs, recordsUntil } from './follow.ts';
import { type Access, NamedLog } from './named-log.ts';
import { PageFetcher } from './page-fetcher.ts';
import {
  checkPrefixFollowOptions,
  type NamedRecord,
  PrefixFollower,
  type PrefixFollowOptions,
} from './prefix-follower.ts';
import { type LogsOptions, Sender } from './sender.ts';

/** Options of `NamedLogs.list`. */
export interface ListOptions {
  /**
   * List only the names that begin with this prefix.
   * @defaultValue `''`
   */
  readonly prefix?: string;
  /**
   * List only the names that sort after this name.
   * @defaultValue `''`
   */
  readonly after?: string;
}

const SERVICE = withMethods('a Client or a WorkerNode', 'propose', 'read');
const PART_OF_NAME = matching('up to 200 characters of ASCII without spaces', NAME_OR_NOTHING);
const checkOptions = optionsCheck<LogsOptions>({ deadlineMillis: CALL_RULES.deadlineMillis });
const checkListOptions = optionsCheck<ListOptions>({ prefix: PART_OF_NAME, after: PART_OF_NAME });

/** The named logs of a cluster whose workers run the state machine `NAMED_LOGS`. */
export class NamedLogs {
  readonly #access: Access;

  /**
   * `service` is a `Client` or a `WorkerNode`. Share one `NamedLogs` object throughout your program, because it
   * combines concurrent appends into one command.
   * @example const logs = new NamedLogs(client, { deadlineMillis: 10_000 });
   * @throws BAD_OPTION.
   */
  constructor(service: LogService, options: LogsOptions = {}) {
    checkArgument('service', service, SERVICE);
    checkOptions(options);
    const read: Access['read'] = (query, own) => service.read(query, Object.assign({}, options, own));
    this.#access = {
      service,
      sender: new Sender(service, options),
      follows: pollsOfLogs(service, options.deadlineMillis),
      suspects: new Semaphore(1),
      pages: new PageFetcher(service, options),
      read,
    };
  }

  /**
   * Returns the log called `name`, without contacting the cluster. The name must be 1 to 200 ASCII characters without
   * spaces. A log exists as soon as something is written to it. If `decode` is given, it turns a record's bytes into
   * the field `value`, both for readers and in the messages of consumer groups.
   * @example const orders = logs.log('orders');
   * @throws BAD_OPTION.
   */
  log<Value = Uint8Array>(name: string, decode = asBytes as Decoder<Value>): NamedLog<Value> {
    checkArgument('decode', decode, FUNCTION);
    return new NamedLog(name, this.#access, decode);
  }

  /**
   * Yields the names of the logs in sorted order. It fetches 1,000 names per request.
   * @example for await (const name of logs.list({ prefix: 'order-' })) console.log(name);
   * @throws BAD_OPTION, NO_QUORUM, HALTED, DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  async *list(options: ListOptions = {}): AsyncGenerator<string, void> {
    checkListOptions(options);
    const { prefix = '', after = '' } = options;
    for (let last = after; ; ) {
      const names = NAMES.decode(await this.#access.read(LIST_QUERY.encode({ prefix, after: last })));
      if (names.length === 0) return;
      for (const name of names) yield name;
      last = names.at(-1) as string;
    }
  }

  /**
   * Yields the records of all logs whose names begin with `prefix`, including logs that are created later. Waits for
   * new records until `signal` is aborted. The records of each log come in order; between logs there is no order.
   * @example for await (const { log, index } of logs.follow({ prefix: 'order-', signal })) console.log(log, index);
   * @throws BAD_OPTION, CLOSED. Without the option `onGap`, also RANGE_GONE, LOG_DELETED and BEYOND_TAIL.
   */
  async *follow(options: PrefixFollowOptions = {}): AsyncGenerator<NamedRecord, void> {
    checkPrefixFollowOptions(options);
    const follower = new PrefixFollower(this.#access.follows, options);
    yield* recordsUntil(this.#access.service, options.signal, (signal) => follower.pages(signal));
  }

  /**
   * Permanently ends the hold on a cluster that was restored with `init --hold`. During the hold, nothing expires.
   * After this call, overdue records and streams expire, and the timers of a typed state machine fire. Resolves with
   * false if there was no hold, so the call is safe to repeat.
   * @example if (await logs.releaseHold()) console.log('released');
   * @throws NO_QUORUM, HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED, DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  async releaseHold(): Promise<boolean> {
    return (await this.#access.sender.ask({ kind: OPERATION.releaseHold })) === 1;
  }
}
