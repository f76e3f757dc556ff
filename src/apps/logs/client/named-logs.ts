/**
 * `NamedLogs`, the entry point of the client library for named logs. It creates `NamedLog` objects, and owns the
 * helpers that those objects share, so that using many logs takes few requests:
 *
 * - sender.ts batches the changes of all logs into commands.
 * - page-fetcher.ts fetches pages (the answers to reads), from a worker or directly from the scribes.
 * - long-polls.ts lets followers wait for new records; follow.ts and prefix-follower.ts build on it.
 * - position.ts tracks a reader's place in a log, and detects gaps.
 * - snapshots.ts saves and loads snapshots, and imports logs.
 * - spread.ts finds a log's shard, if the logs are spread over a named machine. Each shard has its own helpers.
 *
 * For consumer groups, start reading at consumer-group.ts. ../module.ts describes the design as a whole.
 */

import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { flattened } from '../../../base/flattened.ts';
import { interruptible, untilAborted } from '../../../base/interruptible.ts';
import { checkArgument, FUNCTION, matching, optionsCheck } from '../../../base/options.ts';
import { forEachShard, SERVICE_OR_SHARDS } from '../../../node/client/by-shard.ts';
import { CALL_RULES, type LogService } from '../../../node/client/log-service.ts';
import type { Sharded } from '../../../node/client/sharded.ts';
import { HIDDEN_PREFIX, isHidden } from '../format/hidden-logs.ts';
import { NAMES } from '../format/names.ts';
import { NAME_OR_NOTHING, OPERATION } from '../format/operations.ts';
import { LIST_QUERY, type LogRecord } from '../format/queries.ts';
import { Crowd } from './crowd.ts';
import { asBytes, type Decoder, recordsIn } from './decoder.ts';
import { pollsOfLogs } from './follow.ts';
import { looping } from './loop.ts';
import { type Access, LOG_NAME, NamedLog } from './named-log.ts';
import { OrderedChanges } from './ordered-changes.ts';
import { PageFetcher } from './page-fetcher.ts';
import { recordIdOf } from './position.ts';
import {
  checkPrefixFollowOptions,
  type NamedRecord,
  PrefixFollower,
  type PrefixFollowOptions,
} from './prefix-follower.ts';
import { RecordTraces } from './record-traces.ts';
import { type LogsOptions, Sender } from './sender.ts';
import { Snapshots } from './snapshots.ts';
import { asTheyCome, inOrder, keyOfLog } from './spread.ts';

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

const PART_OF_NAME = matching('up to 200 characters of ASCII without spaces', NAME_OR_NOTHING);
const checkOptions = optionsCheck<LogsOptions>({ deadlineMillis: CALL_RULES.deadlineMillis });
const checkListOptions = optionsCheck<ListOptions>({ prefix: PART_OF_NAME, after: PART_OF_NAME });

/** The named logs of a cluster whose workers run the state machine `NAMED_LOGS`. */
export class NamedLogs {
  readonly #shards: Sharded<Access>;

  /**
   * `service` is a `Client` or a `WorkerNode`. Share one `NamedLogs` object throughout your program, because it
   * combines concurrent appends into one command.
   *
   * `service` may also be a named machine, as `client.machine` returns it. Each log then lives in the shard of its key.
   * The key is the log's name, or the part of the name in braces: `orders` and `{orders}-failed` have the same key. A
   * dead-letter log and the record in `basedOn` must have the same key as their log, or the call fails with BAD_OPTION.
   * @example const logs = new NamedLogs(client, { deadlineMillis: 10_000 });
   * @throws BAD_OPTION.
   */
  constructor(service: LogService | Sharded<LogService>, options: LogsOptions = {}) {
    checkArgument('service', service, SERVICE_OR_SHARDS);
    checkOptions(options);
    const callOptions = { ...options };
    const crowd = new Crowd();
    this.#shards = forEachShard(service, (shard, count): Access => {
      const sender = new Sender(shard, callOptions);
      const read: Access['read'] = (query, own) => shard.read(query, Object.assign({}, callOptions, own));
      const changes = new OrderedChanges(sender);
      const pages = new PageFetcher(shard, callOptions);
      return {
        service: shard,
        isSpread: count > 1,
        sender,
        changes,
        follows: pollsOfLogs(shard, options.deadlineMillis),
        crowd,
        traces: new RecordTraces(read),
        pages,
        snapshots: new Snapshots({ sender, changes, pages, read }),
        read,
      };
    });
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
    checkArgument('name', name, LOG_NAME);
    if (isHidden(name)) throw new ScriptoriumError('BAD_OPTION', `names that begin with ${HIDDEN_PREFIX} are reserved`);
    return new NamedLog(name, this.#shards.shard(keyOfLog(name)), decode);
  }

  /**
   * Yields the names of the logs in sorted order. It fetches 1,000 names per request, from each shard.
   * @example for await (const name of logs.list({ prefix: 'order-' })) console.log(name);
   * @throws BAD_OPTION, NO_QUORUM, HALTED, DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  list(options: ListOptions = {}): AsyncGenerator<string, void> {
    return interruptible((ended) => untilAborted([ended], () => this.#list(options, ended)));
  }

  async *#list(options: ListOptions, signal: AbortSignal): AsyncGenerator<string, void> {
    checkListOptions(options);
    const { prefix = '', after = '' } = options;
    const lists = this.#shards.shards.map((access) => namesIn(access, prefix, after, signal));
    yield* lists.length === 1 ? lists[0]! : inOrder(lists);
  }

  /**
   * Yields the records of all logs whose names begin with `prefix`, including logs that are created later. Waits for
   * new records until `signal` is aborted. The records of each log come in order; between logs there is no order.
   * @example for await (const { log, index } of logs.follow({ prefix: 'order-', signal })) console.log(log, index);
   * @throws BAD_OPTION, CLOSED. Without the option `onGap`, also RANGE_GONE, LOG_DELETED and BEYOND_TAIL.
   */
  follow(options: PrefixFollowOptions = {}): AsyncGenerator<NamedRecord, void> {
    return interruptible((ended) => flattened(this.#follow(options, ended))) as AsyncGenerator<NamedRecord, void>;
  }

  async *#follow(options: PrefixFollowOptions, ended: AbortSignal): AsyncGenerator<Generator<LogRecord, void>, void> {
    checkPrefixFollowOptions(options);
    const after = [...(options.after ?? [])].map((record) => recordIdOf(record));
    const followers = this.#shards.shards.map((access) => {
      const own = after.filter(({ log }) => this.#shards.shard(keyOfLog(log)) === access);
      return new PrefixFollower(access.follows, { ...options, after: own });
    });
    // The shards of a machine stop together, so it is enough to watch the first shard for a stop.
    const groupsUntil = (signal: AbortSignal) => {
      const pages = followers.map((follower) => follower.pages(signal));
      return recordsIn(pages.length === 1 ? pages[0]! : asTheyCome(pages), asBytes, signal);
    };
    yield* looping(this.#shards.shards[0]!.service, [ended, options.signal], groupsUntil);
  }

  /**
   * Permanently ends the hold on a cluster that was restored with `init --hold`. During the hold, nothing expires.
   * After this call, overdue records and streams expire, and the timers of a typed state machine fire. Resolves with
   * false if there was no hold, so the call is safe to repeat.
   * @example if (await logs.releaseHold()) console.log('released');
   * @throws NO_QUORUM, HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED, DEADLINE_BEFORE_SEND, DEADLINE_EXCEEDED, CLOSED.
   */
  async releaseHold(): Promise<boolean> {
    const asked = this.#shards.shards.map(({ sender }) => sender.ask({ kind: OPERATION.releaseHold }));
    const results = await Promise.allSettled(asked);
    const released = results.filter((result) => result.status === 'fulfilled' && result.value === 1).length;
    const errors = results.flatMap((result): unknown[] => (result.status === 'rejected' ? [result.reason] : []));
    if (errors.length === 0) return released > 0;
    const [cause] = errors;
    const isUntouched = released === 0 && errors.every((it) => isScriptoriumError(it) && it.outcome === 'not-executed');
    if (results.length === 1 || isUntouched || !isScriptoriumError(cause)) throw cause;
    const message = `the hold may have ended in only some shards, so repeat the call: ${cause.message}`;
    throw new ScriptoriumError(cause.code, message, { cause, outcome: 'unknown' });
  }
}

/** Yields the sorted names of one shard's logs. */
async function* namesIn(
  { read }: Access,
  prefix: string,
  after: string,
  signal: AbortSignal,
): AsyncGenerator<string, void> {
  for (let last = after; ; ) {
    const names = NAMES.decode(await read(LIST_QUERY.encode({ prefix, after: last }), { signal }));
    if (names.length === 0) return;
    for (const name of names) yield name;
    last = names.at(-1) as string;
  }
}
