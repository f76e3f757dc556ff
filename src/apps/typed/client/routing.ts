/**
 * Sends each call to a machine with several shards to the shard that holds its key. An embedded node takes the machine's
 * `shardKeys` from its own code. Any other client has only the machine's type, so it asks the cluster, and remembers the
 * answer. That cannot send a call astray after a deploy has changed the keys: a shard refuses a key that is not its own,
 * and the client then asks again.
 */
import { onAbort } from '../../../base/abort.ts';
import { systemClock } from '../../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { nearest } from '../../../base/options.ts';
import { type CallOptions, DEFAULT_DEADLINE_MILLIS, type LogService } from '../../../node/client/log-service.ts';
import type { Sharded } from '../../../node/client/sharded.ts';
import type { MachineDescription } from '../format/calls.ts';
import { isOfOtherShard, keyIn } from '../format/shard-keys.ts';
import { describeMachine, invalidInput } from './outcomes.ts';

/** What a client must know of a machine to route its calls. */
export type Routes = Pick<MachineDescription, 'commands' | 'queries' | 'shardKeys'>;
export type RoutedField = 'commands' | 'queries' | 'watch';

/** A call that has no key may be meant for newer code. It makes the client ask again, but not more often than this. */
const FRESH_MILLIS = 1000;

/**
 * Returns the key of a call, or null if the machine declares none for it. Throws BAD_OPTION if the machine has no such
 * command or query, and INVALID_INPUT if the input has no key.
 */
export function keyOfCall({ commands, queries, shardKeys }: Routes, name: string, input: unknown): string | null {
  const where = shardKeys?.get(name) ?? null;
  if (where === null) {
    const known = [...commands, ...queries];
    if (known.includes(name)) return null;
    throw new ScriptoriumError(
      'BAD_OPTION',
      `the state machine has no command or query ${name}${nearest(name, known)}`,
    );
  }
  const key = keyIn(input, where);
  if (typeof key === 'string') return key;
  throw invalidInput(name, [key]);
}

interface RoutedCall<Shard, Result> {
  readonly name: string;
  readonly input: unknown;
  /** The field of the client that the caller has used. A watch has no deadline. */
  readonly field: RoutedField;
  readonly options: CallOptions;
  /** Returns a copy of the input, for a call that has to wait. The caller may change the original meanwhile. */
  copyInput(): unknown;
  /** `options` has what is left of the deadline. */
  send(shard: Shard, input: unknown, options: CallOptions): Promise<Result>;
}

/** A call that waits for the machine's description. */
interface Waiting {
  proceed(routes: Routes): void;
  fail(error: unknown): void;
}

export class Router<Shard> {
  readonly #machine: Sharded<Shard>;
  readonly #services: readonly LogService[];
  readonly #own: Routes | undefined;
  #learned: { readonly routes: Routes; readonly atMillis: number } | null = null;
  /** The calls that wait, in their order. Later calls must not overtake them. */
  readonly #waiting = new Set<Waiting>();
  #isAsking = false;
  /** Why the last request for the description has failed; undefined if it has not. */
  #failure: unknown;

  /**
   * @param services - The shards of `machine`, by position.
   * @param own - Given if this program has the machine's definition.
   */
  constructor(machine: Sharded<Shard>, services: readonly LogService[], own?: Routes) {
    this.#machine = machine;
    this.#services = services;
    this.#own = own;
  }

  /** Sends a call to the shard of its key. Calls are sent in their order. */
  route<Result>(call: RoutedCall<Shard, Result>): Promise<Result> {
    try {
      const routes = this.#own ?? this.#learnedFor(call);
      return routes === null ? this.#sendLater(call) : this.#send(routes, call, call.input, call.options);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /** Returns the remembered routes, or null if the call must wait for new ones. */
  #learnedFor({ name, input }: RoutedCall<Shard, unknown>): Routes | null {
    if (this.#learned === null || this.#waiting.size > 0) return null;
    const { routes, atMillis } = this.#learned;
    const where = routes.shardKeys?.get(name) ?? null;
    const hasKey = where !== null && typeof keyIn(input, where) === 'string';
    return hasKey || systemClock.now() < atMillis + FRESH_MILLIS ? routes : null;
  }

  #send<Result>(
    routes: Routes,
    call: RoutedCall<Shard, Result>,
    input: unknown,
    options: CallOptions,
  ): Promise<Result> {
    const key = keyOfCall(routes, call.name, input);
    if (key === null) throw this.#needsKey(call);
    const answer = call.send(this.#machine.shard(key), input, options);
    return this.#own === undefined ? answer.catch(this.#forgetIfOutdated) : answer;
  }

  readonly #forgetIfOutdated = (error: unknown): never => {
    if (isScriptoriumError(error) && error.issues?.some(isOfOtherShard) === true) this.#learned = null;
    throw error;
  };

  #sendLater<Result>(call: RoutedCall<Shard, Result>): Promise<Result> {
    const input = call.copyInput();
    const { options } = call;
    const { signal, deadlineMillis = DEFAULT_DEADLINE_MILLIS } = options;
    const deadlineAt = systemClock.now() + deadlineMillis;
    return new Promise((resolve, reject) => {
      const end = (): void => {
        this.#waiting.delete(waiting);
        cancelTimer?.();
        forgetSignal();
      };
      const waiting: Waiting = {
        proceed: (routes) => {
          end();
          const left = { ...options, deadlineMillis: Math.max(0, Math.ceil(deadlineAt - systemClock.now())) };
          try {
            resolve(this.#send(routes, call, input, left));
          } catch (error) {
            reject(error);
          }
        },
        fail(error) {
          end();
          reject(error);
        },
      };
      const giveUp = (why: string) => (): void => {
        const message = `${why} before any shard of ${this.#machine.name} had said where the key of ${call.name} is`;
        waiting.fail(new ScriptoriumError('DEADLINE_BEFORE_SEND', message, { cause: this.#failure }));
      };
      const hasDeadline = call.field !== 'watch' && Number.isFinite(deadlineMillis);
      const cancelTimer = hasDeadline ? systemClock.setTimer(deadlineMillis, giveUp('the deadline passed')) : null;
      const forgetSignal = onAbort(signal, giveUp('the call was aborted'));
      this.#waiting.add(waiting);
      if (signal?.aborted === true) giveUp('the call was aborted')();
      else if (!this.#isAsking) void this.#ask();
    });
  }

  /** Asks all shards, so that no call depends on a shard that does not hold its key. Goes on while any call waits. */
  async #ask(): Promise<void> {
    this.#isAsking = true;
    while (this.#waiting.size > 0)
      try {
        const routes = await Promise.any(this.#services.map((shard) => describeMachine(shard, {})));
        this.#learned = { routes, atMillis: systemClock.now() };
        this.#failure = undefined;
        for (const waiting of this.#waiting) waiting.proceed(routes);
      } catch (errors) {
        const [error] = (errors as AggregateError).errors;
        this.#failure = error;
        if (!isScriptoriumError(error) || !UNAVAILABLE.includes(error.code))
          for (const waiting of this.#waiting) waiting.fail(error);
      }
    this.#isAsking = false;
  }

  #needsKey({ name, field }: RoutedCall<Shard, unknown>): ScriptoriumError {
    const machine = this.#machine;
    const problem = `the machine ${machine.name} has ${machine.shards.length} shards, and its \`shardKeys\` give ${name} no key`;
    const others = `\`.shard(key).${field}\`${field === 'queries' ? ' or `.queryAll`' : ''}`;
    return new ScriptoriumError('BAD_OPTION', `${problem}; declare its key there, or use ${others}`);
  }
}

/** The errors with which a read ends after it has waited for its whole deadline. */
const UNAVAILABLE: readonly string[] = ['DEADLINE_EXCEEDED', 'DEADLINE_BEFORE_SEND', 'NO_QUORUM'];
