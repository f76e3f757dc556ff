/**
 * The client of a typed state machine. `machineClient` turns a call such as `client.commands.hold(input)` into bytes
 * for the cluster, and the answer into a result or an error. The client uses only the machine's TypeScript type, and
 * never runs the machine's code. So its methods are made on demand, for whatever name the application uses.
 *
 * In this folder, command-sender.ts batches command calls into log entries, outcomes.ts decodes answers, and watches.ts
 * implements watched queries. code-check.ts and checked-queries.ts hold back the calls of new and revised
 * handlers. routing.ts finds the shard for a call. The other files read events, failed timers, pages of the state and
 * rollback reports.
 */

import { ScriptoriumError } from '../../../base/errors.ts';
import { interruptible } from '../../../base/interruptible.ts';
import { BOOLEAN, checkArgument, matching, optionsCheck, rule, SIGNAL } from '../../../base/options.ts';
import { forEachShard, isSharded, SERVICE_OR_SHARDS } from '../../../node/client/by-shard.ts';
import {
  CALL_RULES,
  type CallOptions,
  type LogService,
  type ProposeOptions,
} from '../../../node/client/log-service.ts';
import type { Sharded } from '../../../node/client/sharded.ts';
import { looping } from '../../logs/client/loop.ts';
import type { NamedLogs } from '../../logs/client/named-logs.ts';
import { CALL_NAME, type Call, encodeCalls, MAX_KEY_BYTES, TYPED_QUERY } from '../format/calls.ts';
import type { EventSchemas, Handler, Handlers, InputOf, ResultOf } from '../format/definition.ts';
import { decodeValue, encodeValue } from '../values/index.ts';
import { utf8Length } from '../values/text.ts';
import { checkedAnswers, checkedQuery } from './checked-queries.ts';
import type { CodeCheck } from './code-check.ts';
import { CommandSender } from './command-sender.ts';
import { type EventLogs, logsWithEvents } from './event-logs.ts';
import { type FailedTimers, failedTimersOf } from './failed-timers.ts';
import { answerOf, ask, invalidInput, type Reader } from './outcomes.ts';
import { type RoutedField, Router, type Routes } from './routing.ts';
import { withCommandSpans, withQuerySpans, withTrace } from './spans.ts';
import { Watches } from './watches.ts';

/** Options of a command of a typed state machine. */
export interface CommandOptions extends ProposeOptions {
  /**
   * 1 to 255 bytes of text. Of all calls with this key, from any process, only one takes effect, and the others return
   * that call's result. So a call that failed with the outcome `unknown` can simply be repeated.
   *
   * This is guaranteed during the key's window, which is two minutes unless the machine's `idempotency` sets another.
   * Afterwards the key is remembered for up to a day, while there is room.
   */
  readonly idempotencyKey?: string | undefined;
  /**
   * 1 to 255 bytes of text that say whose key it is, such as the id of a tenant. Equal keys in two scopes are different
   * keys, and a scope that sends too many keys is refused while other scopes still have room. Take the scope from the
   * authenticated caller, never from a value that the caller can choose. Without `idempotencyKey`, it has no effect.
   * @defaultValue none: all calls without a scope share one scope
   * @example
   *   await node.commands.hold({ seat: 'C3', user: 'ann' }, { idempotencyKey: 'order-7', idempotencyScope: 'acme' });
   */
  readonly idempotencyScope?: string | undefined;
}

/** Options of a watched query. */
export interface WatchOptions {
  /** Ends the iteration, without an error. */
  readonly signal?: AbortSignal;
}

/** The arguments of a call: the input, which is optional if the handler takes none, and then the options. */
export type CallArguments<Of extends Handler, Options> =
  undefined extends InputOf<Of> ? [input?: InputOf<Of>, options?: Options] : [input: InputOf<Of>, options?: Options];

/** The part of a machine's type that a client needs. Pass `typeof machine` wherever this type is expected. */
export interface MachineType {
  /** The handlers and schemas from which the client's types are inferred. */
  readonly definition: {
    readonly commands: Handlers;
    readonly queries: Handlers;
    readonly events: EventSchemas | null;
  };
}

/**
 * The type of the state machine that a module exports, as its default export or as a named export. `scriptorium build`
 * uses this type in the declaration files that it writes. If the module exports a byte-level state machine, the result
 * is plain `MachineType`, which has no handler names.
 */
export type ExportedMachine<Module> = Module extends { readonly default: infer Default extends MachineType }
  ? Default
  : [Extract<Module[keyof Module], MachineType>] extends [never]
    ? MachineType
    : Extract<Module[keyof Module], MachineType>;

/** What `machineClient` returns. */
export interface MachineClient<Of extends MachineType> {
  /**
   * One method for each command. It resolves with the result once the command is durable and applied. Concurrent calls
   * with equal options are batched into shared log entries.
   *
   * Rejects with:
   * - a `Refusal`;
   * - INVALID_INPUT, with `issues`, also for a field that the running schema would drop;
   * - CODE_DIFFERS on an embedded node whose code has added or revised the command, if that code is not deployed in time;
   * - COMMAND_FAILED if the handler throws, which changes nothing;
   * - BAD_OPTION for an unknown name, an idempotency key that was used for another call, or a machine that is not
   *   typed;
   * - OVERLOADED if the idempotency key finds no room, with `retryAfterMillis`, or if memory has no room for the
   *   command's events;
   * - TOO_LARGE, MEMORY_FULL, ABORTED, NO_QUORUM, HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED, DEADLINE_BEFORE_SEND,
   *   DEADLINE_EXCEEDED or CLOSED.
   */
  readonly commands: {
    readonly [Name in keyof Of['definition']['commands']]: (
      ...call: CallArguments<Of['definition']['commands'][Name], CommandOptions>
    ) => Promise<ResultOf<Of['definition']['commands'][Name]>>;
  };
  /**
   * One method for each query. A query is linearizable: it sees every command that was acknowledged before it began.
   * Rejects with the errors of a command, or with those of `LogService.read`.
   */
  readonly queries: {
    readonly [Name in keyof Of['definition']['queries']]: (
      ...call: CallArguments<Of['definition']['queries'][Name], CallOptions>
    ) => Promise<ResultOf<Of['definition']['queries'][Name]>>;
  };
  /**
   * One method for each query. It yields the current answer, and then a new answer after each change. A slow reader
   * skips answers, but always gets the latest. The iterator waits while the cluster is unavailable. It throws what the
   * query throws, or CLOSED. On an embedded node whose code has added or revised the query, it waits for the deploy of that
   * code, and throws CODE_DIFFERS if the deploy is refused.
   */
  readonly watch: {
    readonly [Name in keyof Of['definition']['queries']]: (
      ...call: CallArguments<Of['definition']['queries'][Name], WatchOptions>
    ) => AsyncGenerator<ResultOf<Of['definition']['queries'][Name]>, void>;
  };
  /**
   * The named logs of the cluster. Each log that the machine's `events` declares with a schema is also a property of
   * this object, with typed values. For example, with `events: { holds: Hold }`, `logs.holds.follow()` yields records
   * whose `value` is a `Hold`.
   */
  readonly logs: NamedLogs & EventLogs<NonNullable<Of['definition']['events']>>;
  /** The timers that have thrown, with their errors. */
  readonly failedTimers: FailedTimers;
}

/**
 * What `machineClient` returns for a named machine: a client for each shard, and queries that go to all shards. A
 * call to the machine itself goes to the shard that holds its key, as the machine's `shardKeys` find it. With several
 * shards, a call without a key rejects with BAD_OPTION, and the fields `logs` and `failedTimers` throw it.
 */
export interface ShardedMachineClient<Of extends MachineType> extends Sharded<MachineClient<Of>>, MachineClient<Of> {
  /**
   * One method for each query. It puts the query to all shards at once, and resolves with their answers by position.
   * Each answer is linearizable for its own shard, but the answers do not show one moment of the whole machine. Rejects
   * as soon as one shard fails, with that shard's error.
   */
  readonly queryAll: {
    readonly [Name in keyof Of['definition']['queries']]: (
      ...call: CallArguments<Of['definition']['queries'][Name], CallOptions>
    ) => Promise<ResultOf<Of['definition']['queries'][Name]>[]>;
  };
}

const NAME = matching('1 to 200 characters of ASCII without spaces', CALL_NAME);
/**
 * Limits how many methods `byName` caches. Without a limit, the cache could grow forever in an application that takes
 * the names of commands or queries from its users.
 */
const MAX_KEPT_METHODS = 256;
const NO_OPTIONS = {};
const checkCallOptions = optionsCheck<CallOptions>(CALL_RULES);
const checkWatchOptions = optionsCheck<WatchOptions>({ signal: SIGNAL });
/** Node.js 20 has this method of ES2024. It answers at once for a Latin-1 string, as most keys are. */
const isWellFormed = Reflect.get(String.prototype, 'isWellFormed') as (this: string) => boolean;
/** A UTF-16 code unit takes at most three bytes, so the bytes of a short key need not be counted. */
const fitsAsKey = (text: string): boolean => 3 * text.length <= MAX_KEY_BYTES || utf8Length(text) <= MAX_KEY_BYTES;
const KEY_TEXT = rule(
  `a string of 1 to ${MAX_KEY_BYTES} bytes`,
  // Lone surrogates are refused: UTF-8 turns them all into the same character, so different keys would collide.
  (text) => typeof text === 'string' && text !== '' && isWellFormed.call(text) && fitsAsKey(text),
);
const checkCommandOptions = optionsCheck<CommandOptions>({
  ...CALL_RULES,
  evenIfFull: BOOLEAN,
  idempotencyKey: KEY_TEXT,
  idempotencyScope: KEY_TEXT,
});

/**
 * Makes the client of a state machine from its type alone. `service` is a `Client` or a `WorkerNode`. A client batches
 * its concurrent calls, so use one client for the whole process. The client needs no closing, and making it sends
 * nothing to the cluster.
 * @example
 * const seats = machineClient<typeof machine>(await Client.connect({ workers: ['127.0.0.1:7120'] }));
 * await seats.commands.hold({ seat: 'A1', user: 'ann' }, { idempotencyKey: 'order-7' });
 * @throws BAD_OPTION.
 */
export function machineClient<Of extends MachineType>(service: LogService): MachineClient<Of>;
/**
 * Makes a client for each shard of a named machine, and adds queries that go to all shards.
 * @example
 * const seats = machineClient<typeof machine>(await client.machine('seats'));
 * await seats.shard('acme').commands.hold({ seat: 'A1', user: 'ann' });
 * @throws BAD_OPTION.
 */
export function machineClient<Of extends MachineType>(machine: Sharded<LogService>): ShardedMachineClient<Of>;
export function machineClient<Of extends MachineType>(
  service: LogService | Sharded<LogService>,
): MachineClient<Of> | ShardedMachineClient<Of> {
  checkArgument('service', service, SERVICE_OR_SHARDS);
  if (!isSharded(service)) return clientOf(service);
  return wholeMachine(
    forEachShard(service, (shard) => clientOf<Of>(shard)),
    service.shards,
  );
}

/**
 * Joins the clients of all shards into the client of their machine. A single shard itself becomes that client.
 * `services` are the same shards, by position. `routes` is given if the program has the machine's definition.
 */
export function wholeMachine<Of extends MachineType, Shard extends MachineClient<Of> = MachineClient<Of>>(
  machine: Sharded<Shard>,
  services: readonly LogService[],
  routes?: Routes,
): ShardedMachineClient<Of> & Sharded<Shard> {
  const { shards } = machine;
  const direct = shards.length === 1 ? shards[0]! : routingClient<Of>(machine, services, routes);
  return Object.assign(direct, machine, { queryAll: queriesOfAll<Of>(shards) });
}

/** Returns a client that routes calls by their keys. Its fields are not enumerable, so that it can be printed. */
function routingClient<Of extends MachineType>(
  machine: Sharded<MachineClient<Of>>,
  services: readonly LogService[],
  routes: Routes | undefined,
): MachineClient<Of> {
  const router = new Router(machine, services, routes);
  const routed = (field: RoutedField, name: string, input: unknown, options: CallOptions): Promise<unknown> =>
    router.route({
      name,
      input,
      field,
      options,
      copyInput: () => decodeValue(callOf(name, input).input),
      send(shard, given, left) {
        const method = Reflect.get(shard[field] as object, name) as (input: unknown, options: object) => unknown;
        return Promise.resolve(method(given, field === 'watch' ? options : left));
      },
    });
  const calls = (field: RoutedField): object =>
    byName((name, input, options: CallOptions = NO_OPTIONS) => routed(field, name, input, options));
  const watch = byName((name, input, options: WatchOptions = NO_OPTIONS) => {
    checkWatchOptions(options);
    return watching(services[0]!, options.signal, async function* (signal) {
      const answers = routed('watch', name, input, { signal }) as Promise<AsyncIterable<unknown>>;
      yield* await answers.catch((error: unknown) => (signal.aborted ? [] : Promise.reject(error)));
    });
  });
  const ofOneShard = (field: string) => ({
    get(): never {
      const { name, shards } = machine;
      throw new ScriptoriumError(
        'BAD_OPTION',
        `the machine ${name} has ${shards.length} shards; use \`.shard(key).${field}\``,
      );
    },
  });
  return Object.defineProperties({} as MachineClient<Of>, {
    commands: { value: calls('commands') },
    queries: { value: calls('queries') },
    watch: { value: watch },
    logs: ofOneShard('logs'),
    failedTimers: ofOneShard('failedTimers'),
  });
}

/** Returns the methods that put a query to all these shards. */
function queriesOfAll<Of extends MachineType>(
  shards: readonly Pick<MachineClient<Of>, 'queries'>[],
): ShardedMachineClient<Of>['queryAll'] {
  type Query = (input: unknown, options?: CallOptions) => Promise<unknown>;
  const queryAll = (name: string, input: unknown, options?: CallOptions) =>
    Promise.all(shards.map(({ queries }) => (Reflect.get(queries, name) as Query)(input, options)));
  return byName(queryAll) as ShardedMachineClient<Of>['queryAll'];
}

function clientOf<Of extends MachineType>(service: LogService): MachineClient<Of> {
  // Only an embedded node and the worker of `startWorker` have code of their own, which may differ from the running code.
  const { codeCheck } = service as { readonly codeCheck?: CodeCheck | undefined };
  const sender = new CommandSender(service, codeCheck);
  const watches = new Watches(service);

  // `command` and `query` are not `async`, because that would cost every call a second promise.
  function command(
    name: string,
    input: unknown,
    options: CommandOptions = NO_OPTIONS,
    trace?: string,
  ): Promise<unknown> {
    try {
      if (options !== NO_OPTIONS) checkCommandOptions(options);
      const { idempotencyKey: key, idempotencyScope: scope } = options;
      const call = callOf(name, input, key);
      const scoped = key === undefined || scope === undefined ? call : { ...call, annotations: { scope } };
      return sender.send(withTrace(scoped, trace), options);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  function query(
    name: string,
    input: unknown,
    options: CallOptions = NO_OPTIONS,
    reader: Reader = service,
  ): Promise<unknown> {
    try {
      checkCallOptions(options);
      const call = callOf(name, input);
      if (codeCheck !== undefined) return checkedQuery(reader, codeCheck, call, options);
      return ask(reader, name, queryOf(call), options);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  function watch(name: string, input: unknown, options: WatchOptions = NO_OPTIONS): AsyncGenerator<unknown, void> {
    checkWatchOptions(options);
    const call = callOf(name, input);
    return watching(service, options.signal, async function* (signal) {
      const answers =
        codeCheck === undefined
          ? watches.answers(queryOf(call), signal)
          : checkedAnswers(watches, codeCheck, call, signal);
      for await (const answer of answers) yield answerOf(name, answer);
    });
  }

  const client = {
    commands: byName(withCommandSpans(command)),
    queries: byName(withQuerySpans(service, query)),
    watch: byName(watch),
  };
  return { ...client, logs: logsWithEvents(service), failedTimers: failedTimersOf(service) } as MachineClient<Of>;
}

/** The name that was validated last. Repeated calls of the same command skip the check. */
let lastGoodName: string | undefined;

function callOf(name: string, input: unknown, key = ''): Call {
  if (name !== lastGoodName) checkArgument('name', name, NAME);
  lastGoodName = name;
  try {
    return { name, key, input: encodeValue(input, 'input') };
  } catch (error) {
    throw invalidInput(name, [{ message: error instanceof Error ? error.message : String(error), path: [] }]);
  }
}

const queryOf = (call: Call): Uint8Array => encodeCalls(TYPED_QUERY.query, [call]);

/**
 * Returns an object on which every property is a method that invokes `call` with the property's name. `then` and
 * `toJSON` are left out, because `await` and `JSON.stringify` would call them.
 */
function byName<Options>(call: (name: string, input: unknown, options?: Options) => unknown): object {
  let kept = 0;
  const get = (_: object, name: string | symbol) => {
    if (typeof name === 'symbol' || name === 'then' || name === 'toJSON') return undefined;
    const value = (input: unknown, options?: Options) => call(name, input, options);
    // Cache the method as an own property of `methods`. Later calls then skip the prototype, which is the proxy.
    if (kept++ < MAX_KEPT_METHODS) Reflect.defineProperty(methods, name, { value });
    return value;
  };
  const methods: object = Object.create(new Proxy(Object.freeze({}), { get, set: () => false }));
  return methods;
}

/** Wraps `items` in a generator that ends when `signal` is aborted, the service stops, or the caller ends it. */
const watching = <Item>(
  service: LogService,
  signal: AbortSignal | undefined,
  items: (signal: AbortSignal) => AsyncIterable<Item>,
): AsyncGenerator<Item, void> => interruptible((ended) => looping(service, [ended, signal], items));
