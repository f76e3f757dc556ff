/**
 * Sends each call to a machine with several shards to the shard that holds its key. A client has only the machine's
 * type, so it asks the cluster for the machine's `shardKeys`, and remembers them. That cannot send a call astray after a
 * deploy has changed them: a shard refuses a key that is not its own, and the client then asks again.
 */
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import type { CallOptions, LogService } from '../../../node/client/log-service.ts';
import type { Sharded } from '../../../node/client/sharded.ts';
import type { MachineDescription } from '../format/calls.ts';
import { keyIn } from '../format/shard-keys.ts';
import { describeMachine, invalidInput } from './outcomes.ts';

type ShardKeys = NonNullable<MachineDescription['shardKeys']>;

/** Returns the key of a call, or null if the machine declares none for it. Throws INVALID_INPUT if the input has none. */
export function keyOfCall(shardKeys: ShardKeys | undefined, name: string, input: unknown): string | null {
  const where = shardKeys?.get(name) ?? null;
  if (where === null) return null;
  const key = keyIn(input, where);
  if (typeof key === 'string') return key;
  throw invalidInput(name, [key]);
}

export class Router<Shard> {
  readonly #machine: Sharded<Shard>;
  readonly #services: readonly LogService[];
  #shardKeys: ShardKeys | undefined;
  /** The request for the description that is under way. */
  #describing: Promise<void> | null = null;
  /** The number of calls that wait for it. Later calls must not overtake them. */
  #waiting = 0;

  /** `services` are the shards of `machine` by position. */
  constructor(machine: Sharded<Shard>, services: readonly LogService[]) {
    this.#machine = machine;
    this.#services = services;
  }

  /**
   * Calls `send` with the shard for a call, and with its input. Calls are sent in their order.
   * @param copy - Returns a copy of the input, for a call that has to wait. The caller may change the original meanwhile.
   */
  route<Result>(
    { name, input, field, options }: RoutedCall,
    copy: (input: unknown) => unknown,
    send: (shard: Shard, input: unknown) => Promise<Result>,
  ): Promise<Result> {
    const sendNow = (given: unknown): Promise<Result> => {
      const key = keyOfCall(this.#shardKeys, name, given);
      if (key === null) throw this.#needsKey(name, field);
      return send(this.#machine.shard(key), given);
    };
    const forgetKeys = (error: unknown): never => {
      if (isScriptoriumError(error) && error.code === 'INVALID_INPUT') this.#shardKeys = undefined;
      throw error;
    };
    try {
      if (this.#waiting === 0 && this.#shardKeys?.get(name) != null) return sendNow(input).catch(forgetKeys);
      return this.#sendLater(sendNow, copy(input), options).catch(forgetKeys);
    } catch (error) {
      return Promise.reject(error).catch(forgetKeys);
    }
  }

  async #sendLater<Result>(
    send: (input: unknown) => Promise<Result>,
    input: unknown,
    options: CallOptions,
  ): Promise<Result> {
    if (this.#waiting++ === 0) this.#describing = this.#describe(options);
    try {
      await this.#describing;
    } finally {
      this.#waiting--;
    }
    return await send(input);
  }

  /** Asks all shards, so that no call depends on a shard that does not hold its key. Other calls share the answer. */
  async #describe({ deadlineMillis }: CallOptions): Promise<void> {
    const options = deadlineMillis === undefined ? {} : { deadlineMillis };
    try {
      this.#shardKeys = (await Promise.any(this.#services.map((shard) => describeMachine(shard, options)))).shardKeys;
    } catch (error) {
      throw (error as AggregateError).errors[0];
    }
  }

  #needsKey(name: string, field: string): ScriptoriumError {
    const machine = this.#machine;
    const problem = `the machine ${machine.name} has ${machine.shards.length} shards, and its \`shardKeys\` give ${name} no key`;
    const others = `\`.shard(key).${field}\`${field === 'queries' ? ' or `.queryAll`' : ''}`;
    return new ScriptoriumError('BAD_OPTION', `${problem}; declare its key there, or use ${others}`);
  }
}

export type RoutedField = 'commands' | 'queries' | 'watch';

interface RoutedCall {
  readonly name: string;
  readonly input: unknown;
  /** The field of the client that the caller has used, for the message of a call that has no key. */
  readonly field: RoutedField;
  readonly options: CallOptions;
}
