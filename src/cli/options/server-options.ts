/**
 * The flags that say how a scribe and a worker run. Each is derived from the option of `startNode` with the same meaning
 * (embed/server-options.ts), which gives it its name, its bounds and its default. This file adds only the help text.
 */
import {
  optionsOf,
  type Role,
  SERVER_OPTIONS,
  type ServerOption,
  type ServerOptionName,
  type ServerSettings,
} from '../../embed/server-options.ts';
import type { TransportChoice } from '../../net/links/transport/select.ts';
import {
  addresses,
  choice,
  identifier,
  integer,
  jsonText,
  type Option,
  type Options,
  refuse,
  toggle,
} from './options.ts';

/** The help text of each flag, and the unit in which the flag takes a number. */
const HELP: Readonly<Record<ServerOptionName, readonly [description: string, unit?: string]>> = {
  neverForm: [
    'Never form a new cluster: a blank --dir only joins the cluster of its peers, and waits if they are all blank.',
  ],
  segmentBytes: ['Size of a journal segment file, when a blank directory is formatted.', 'MiB'],
  allowBuffered: [
    'If the file system does not support O_DIRECT, use buffered writes and fdatasync instead of failing.',
  ],
  writeMode: ['How writes are made durable. `auto` picks the first mode that works on this disk.'],
  blocksInFlight: ['With io_uring: how many group commits may be in flight to the disk at a time.'],
  maxBlockBytes: ['Maximum size of a group commit. A single larger batch is written alone.', 'bytes'],
  lingerMicros: ['How long a group commit that is not full waits for more writes.', 'microseconds'],
  maxUnarchivedBytes: [
    'Maximum size of the log that is kept only because it is not archived yet. The same limit applies to data ' +
      'blobs that are kept only for that reason. Less is kept if the disk is nearly full.',
    'MiB',
  ],
  maxLocalBytes: [
    'With tiering: when the data blobs on this disk exceed this size, the oldest are kept only in the archive. ' +
      'They never use more than half of the disk.',
    'MiB',
  ],
  snapshotLogBytes: ['Take a snapshot when the log has grown by this much since the last one; 0: never.', 'MiB'],
  retainLogBytes: [
    'Keep the entries that a snapshot covers until the log has grown by this much more; by default 1/4 of ' +
      '--snapshot-log-mib.',
    'MiB',
  ],
  retainLogMillis: ['Keep the entries that a snapshot covers for at most this long.', 'hours'],
  maxBatchBytes: [
    'Largest batch of commands that this worker sends as leader; by default 128 KiB, and up to 1 MiB under ' +
      'heavy load.',
    'bytes',
  ],
  maxBatchesInFlight: ['Most batches that this worker, as leader, may have in flight to the scribes.'],
  flushing: ['For tests: when named logs flush their records, such as {"flushBytes":4096,"flushMillis":200}.'],
  electionTimeoutMillis: [
    'How long a leader may be silent before another is elected. Use the same value on all servers.',
    'milliseconds',
  ],
  heartbeatMillis: [
    "Time between the leader's heartbeats: at most a third of the election timeout, by default a fifth.",
    'milliseconds',
  ],
  leaseMillis: [
    "Length of the leader's lease, for reads that need no quorum. Must be 0 (no lease) or at least 100. Use the same " +
      'value on all servers.',
    'milliseconds',
  ],
  zone: ['Zone of this server: a label for servers that can fail together, such as a rack.'],
  leaderZone: ['Preferred zone for the leader.'],
  spares: ['Blank scribes, started with `scribe --spare`, that replace dead scribes automatically.'],
  replaceAfterMillis: ['How long a scribe must be dead before one of --spares replaces it.', 's'],
  transport: ['Network library. auto: native code for replication, and ws for the rest. uws needs uWebSockets.js.'],
};

const PLAIN = { switch: toggle, name: identifier, addresses, json: jsonText };

const optionNamed = (name: ServerOptionName): ServerOption => SERVER_OPTIONS[name];

function flagOf(name: ServerOptionName): Option<unknown> {
  const { kind, rule, defaultValue, flag: { scale } = { scale: 1 } } = optionNamed(name);
  const [description, unit] = HELP[name];
  if (typeof kind === 'string') return PLAIN[kind]({ description });
  if (!('minimum' in kind)) return choice({ description, choices: kind, defaultValue: defaultValue as string });
  const number = integer({
    description,
    minimum: kind.minimum / scale,
    maximum: kind.maximum / scale,
    ...(unit !== undefined && { unit }),
    ...(defaultValue !== undefined && { defaultValue: (defaultValue as number) / scale }),
  });
  return {
    ...number,
    parse(given) {
      const value = number.parse(given);
      return rule.accepts(value * scale) ? value : refuse(given, rule.expected);
    },
  };
}

/** Returns the flags of these options, for a command's table. Read their values with `serverSettingsIn`. */
export const serverFlags = (...names: readonly ServerOptionName[]): Options =>
  Object.fromEntries(names.map((name) => [optionNamed(name).flag?.name ?? name, flagOf(name)]));

/** Returns all flags of the servers with these roles. */
export const flagsOfRoles = (...roles: readonly Role[]): Options => serverFlags(...roles.flatMap(optionsOf));

/** Converts the values of the flags that a command has got from this file into the options of `startNode`. */
export function serverSettingsIn(flags: Readonly<Record<string, unknown>>): ServerSettings {
  const settings = (Object.keys(SERVER_OPTIONS) as ServerOptionName[]).flatMap((name) => {
    const { kind, flag = { name, scale: 1 } } = optionNamed(name);
    const value = flags[flag.name];
    if (value === undefined || (Array.isArray(value) && value.length === 0)) return [];
    if (kind === 'json') return [[name, JSON.parse(value as string)]];
    return [[name, typeof value === 'number' ? value * flag.scale : value]];
  });
  return Object.fromEntries(settings);
}

// Commands that run no server have these three flags too.
export const transport = flagOf('transport') as Option<TransportChoice>;
export const allowBuffered = flagOf('allowBuffered') as Option<boolean>;
export const segmentMebibytes = flagOf('segmentBytes') as Option<number>;
