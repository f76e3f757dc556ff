/** The option `receives` of a named machine, and its checks. */
import { ScriptoriumError } from '../../../base/errors.ts';
import { checkArgument, matching, nearest, optionsCheck, required, rule, TEXT } from '../../../base/options.ts';
import { MACHINE_NAME_PATTERN } from '../../../core/shards.ts';
import { CALL_NAME } from '../format/calls.ts';

/**
 * Has each event of another machine delivered to this machine as a command: exactly once, and in the order in which its
 * shard has emitted it. The event, as JSON has it, is the command's input.
 */
export interface Receive {
  /** The sending machine, by its name in the cluster. It may be the receiving machine itself. */
  readonly from: string;
  /** The sender's event log, which its `events` declares with a schema. At most 100 characters. */
  readonly event: string;
  /** The receiver's command. */
  readonly command: string;
  /**
   * The field of the event that picks the receiving shard, as the argument of `shard(key)` does. It must hold a string.
   * @defaultValue none, which is allowed only if the receiver has one shard
   */
  readonly key?: string | undefined;
}

/** Names an item of `receives` in statuses and messages, such as `seats:held`. */
export const nameOfReceive = ({ from, event }: Receive): string => `${from}:${event}`;

/** What the worker of one receiving shard must know. */
export interface Receiving {
  readonly receives: readonly Receive[];
  /** The name of the shard's machine. */
  readonly name: string;
  /** The position of the shard in its machine, from 0, and the number of the machine's shards. */
  readonly position: number;
  readonly shards: number;
}

/** With 64 shards for each sender, this stays within `MAX_SOURCES`. */
const MAX_RECEIVES = 16;

const RECEIVES = rule(
  `an array of at most ${MAX_RECEIVES} objects { from, event, command, key }`,
  (given) => Array.isArray(given) && given.length <= MAX_RECEIVES,
);
const checkReceive = optionsCheck<Receive>({
  from: required(matching('the name of a machine', MACHINE_NAME_PATTERN)),
  event: required(matching('1 to 100 characters of ASCII without spaces', /^[!-~]{1,100}$/)),
  command: required(matching('1 to 200 characters of ASCII without spaces', CALL_NAME)),
  key: TEXT,
});

/** The parts of a typed machine's definition that a delivery names. */
interface Names {
  readonly commands: object;
  readonly events: Readonly<Record<string, unknown>> | null;
  readonly shardKeys?: ReadonlyMap<string, unknown> | null;
}

/** What is known at the start. A definition is unknown if its machine runs elsewhere, or is given as a module. */
interface Known {
  readonly shards: number;
  readonly receiver?: Names | undefined;
  definitionOf?(machine: string): Names | undefined;
}

/** Throws BAD_OPTION if `receives` is wrong. `path` is the name of the option in messages. */
export function checkReceives(path: string, receives: readonly Receive[], known: Known): void {
  checkArgument(path, receives, RECEIVES);
  for (const [at, receive] of receives.entries()) {
    const refuse = (why: string): never => {
      throw new ScriptoriumError('BAD_OPTION', `${path}[${at}]: ${why}`);
    };
    checkReceive(receive, `${path}[${at}]`);
    const { from, event, command, key } = receive;
    if (receives.slice(0, at).some((other) => other.from === from && other.event === event))
      refuse(`the events ${event} of ${from} are listed twice; let one command do the work of both`);
    if (key === undefined && known.shards > 1)
      refuse(`the receiver has ${known.shards} shards; give \`key\`, the field of the event that picks the shard`);
    const commands = known.receiver && Object.keys(known.receiver.commands);
    if (commands?.includes(command) === false)
      refuse(`the receiver has no command ${command}${nearest(command, commands)}`);
    const ownKey = known.receiver?.shardKeys?.get(command) ?? key;
    if (known.shards > 1 && ownKey !== key)
      refuse(`\`key\` is ${key}, but the receiver's \`shardKeys\` give ${command} the key ${ownKey}; make them equal`);
    const sender = known.definitionOf?.(from);
    if (sender === undefined) continue;
    const events = Object.keys(sender.events ?? {}).filter((name) => sender.events?.[name] !== 'bytes');
    if (!events.includes(event))
      refuse(`the \`events\` of ${from} declare no log ${event} with a schema${nearest(event, events)}`);
  }
}
