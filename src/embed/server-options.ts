/**
 * The options that say how a scribe and a worker run, in one table. The table serves three readers, which therefore
 * cannot disagree:
 * - `startNode` checks its options with the table (servers.ts).
 * - The commands `scribe`, `worker` and `node` derive their flags from it (cli/options/server-options.ts).
 * - The launcher of local clusters turns options into those flags (`flagsFor`).
 *
 * settings.ts documents each option.
 */
import { BOOLEAN, integer, OBJECT, oneOf, type Rule, rule } from '../base/options.ts';
import { assert } from '../core/assert.ts';
import {
  ELECTION_TIMEOUT_BOUNDS,
  ELECTION_TIMEOUT_MILLIS,
  HEARTBEAT_BOUNDS,
  MAX_LEASE_MILLIS,
  MIN_LEASE_MILLIS,
  REPLACE_AFTER_MILLIS,
} from '../core/timing.ts';
import { ADDRESSES, ZONE } from '../net/rpc/option-rules.ts';
import { BATCH_BYTES, BATCHES_IN_FLIGHT } from '../node/worker/proposals/batch-limits.ts';
import { DEFAULT_BLOCK_LIMITS, WRITE_BOUNDS } from '../storage/journal-types.ts';
import type { NodeSettings } from './settings.ts';

export type Role = 'scribe' | 'worker';

interface Bounds {
  readonly minimum: number;
  readonly maximum: number;
}

export interface ServerOption {
  /** The servers that use the option. */
  readonly roles: readonly Role[];
  readonly rule: Rule;
  /** How a flag spells the value. A number has bounds, and a choice has its list. */
  readonly kind: 'switch' | 'name' | 'addresses' | 'json' | Bounds | readonly string[];
  /** Absent if the server computes the default from other options, or has none. */
  readonly defaultValue?: number | string;
  /** Set if the flag has a larger unit than the option: the flag's name, and how many of the option's units are one. */
  readonly flag?: { readonly name: string; readonly scale: number };
}

const KIB = 1024;
const MIB = 1024 * KIB;
const TIB = MIB * MIB;
const HOUR_MILLIS = 60 * 60 * 1000;

const SCRIBE = ['scribe'] as const;
const WORKER = ['worker'] as const;
const BOTH = ['scribe', 'worker'] as const;

const between = (minimum: number, maximum: number) => ({ kind: { minimum, maximum }, rule: integer(minimum, maximum) });
const within = ({ min, max }: { readonly min: number; readonly max: number }) => between(min, max);
const bounded = ({ minimum, maximum }: Bounds) => between(minimum, maximum);
const among = (...choices: readonly string[]) => ({ kind: choices, rule: oneOf(...choices), defaultValue: 'auto' });
const inMib = (name: string) => ({ name, scale: MIB });
const SWITCH = { kind: 'switch', rule: BOOLEAN } as const;
const NAME = { kind: 'name', rule: ZONE } as const;

/** A number that is 0, which turns something off, or lies between two bounds. */
function offOrBetween(minimum: number, maximum: number) {
  const { expected, accepts } = integer(minimum, maximum);
  return { kind: { minimum: 0, maximum }, rule: rule(`0, or ${expected}`, (value) => value === 0 || accepts(value)) };
}

const SEGMENT = between(16 * MIB, 1024 * MIB);

export const SERVER_OPTIONS = {
  neverForm: { roles: SCRIBE, ...SWITCH },
  segmentBytes: {
    roles: SCRIBE,
    kind: SEGMENT.kind,
    rule: rule(
      'a multiple of 64 KiB from 16 MiB to 1 GiB',
      (value) => SEGMENT.rule.accepts(value) && (value as number) % (64 * KIB) === 0,
    ),
    defaultValue: 64 * MIB,
    flag: inMib('segmentMebibytes'),
  },
  allowBuffered: { roles: SCRIBE, ...SWITCH },
  writeMode: { roles: SCRIBE, ...among('auto', 'io_uring', 'dsync', 'fdatasync') },
  blocksInFlight: {
    roles: SCRIBE,
    ...bounded(WRITE_BOUNDS.blocksInFlight),
    defaultValue: DEFAULT_BLOCK_LIMITS.blocksInFlight,
  },
  maxBlockBytes: {
    roles: SCRIBE,
    ...bounded(WRITE_BOUNDS.maxBlockBytes),
    defaultValue: DEFAULT_BLOCK_LIMITS.maxBlockBytes,
  },
  lingerMicros: { roles: SCRIBE, ...bounded(WRITE_BOUNDS.lingerMicros), defaultValue: 0 },
  maxUnarchivedBytes: {
    roles: SCRIBE,
    ...between(0, 1024 * TIB),
    defaultValue: 16 * 1024 * MIB,
    flag: inMib('maxUnarchivedMib'),
  },
  maxLocalBytes: { roles: SCRIBE, ...between(MIB, 1024 * TIB), flag: inMib('maxLocalMib') },
  snapshotLogBytes: {
    roles: WORKER,
    ...offOrBetween(MIB, TIB),
    defaultValue: 256 * MIB,
    flag: inMib('snapshotLogMib'),
  },
  retainLogBytes: { roles: WORKER, ...between(0, TIB), flag: inMib('retainLogMib') },
  retainLogMillis: {
    roles: WORKER,
    ...between(0, 100_000 * HOUR_MILLIS),
    defaultValue: 24 * HOUR_MILLIS,
    flag: { name: 'retainLogHours', scale: HOUR_MILLIS },
  },
  maxBatchBytes: { roles: WORKER, ...within(BATCH_BYTES) },
  maxBatchesInFlight: { roles: WORKER, ...within(BATCHES_IN_FLIGHT), defaultValue: BATCHES_IN_FLIGHT.default },
  flushing: { roles: WORKER, kind: 'json', rule: OBJECT },
  electionTimeoutMillis: { roles: BOTH, ...within(ELECTION_TIMEOUT_BOUNDS), defaultValue: ELECTION_TIMEOUT_MILLIS },
  heartbeatMillis: { roles: WORKER, ...within(HEARTBEAT_BOUNDS) },
  leaseMillis: { roles: BOTH, ...offOrBetween(MIN_LEASE_MILLIS, MAX_LEASE_MILLIS), defaultValue: 0 },
  zone: { roles: BOTH, ...NAME },
  leaderZone: { roles: WORKER, ...NAME },
  spares: { roles: WORKER, kind: 'addresses', rule: ADDRESSES },
  replaceAfterMillis: {
    roles: WORKER,
    ...between(REPLACE_AFTER_MILLIS.min, 7 * 24 * HOUR_MILLIS),
    defaultValue: REPLACE_AFTER_MILLIS.default,
    flag: { name: 'replaceAfterSeconds', scale: 1000 },
  },
  transport: { roles: BOTH, ...among('auto', 'uws', 'ws') },
} as const satisfies { readonly [Name in keyof NodeSettings]?: ServerOption };

export type ServerOptionName = keyof typeof SERVER_OPTIONS;

/** The options of `startNode` that SERVER_OPTIONS describes. */
export type ServerSettings = Pick<NodeSettings, ServerOptionName>;

const ALL = Object.entries(SERVER_OPTIONS) as [ServerOptionName, ServerOption][];

export const SERVER_OPTION_RULES = Object.fromEntries(ALL.map(([name, { rule }]) => [name, rule])) as Record<
  ServerOptionName,
  Rule
>;

/** Returns the names of the options that a server of this role uses. */
export const optionsOf = (role: Role): ServerOptionName[] =>
  ALL.filter(([, { roles }]) => roles.includes(role)).map(([name]) => name);

/** Returns those of the given settings that a server of this role uses. */
export const settingsFor = (role: Role, settings: ServerSettings): ServerSettings =>
  Object.fromEntries(optionsOf(role).flatMap((name) => (settings[name] === undefined ? [] : [[name, settings[name]]])));

/** Returns the flags with which the command `scribe` or `worker` gets these settings, such as `--snapshot-log-mib 32`. */
export function flagsFor(role: Role, settings: ServerSettings): string[] {
  return Object.entries(settingsFor(role, settings)).flatMap(([name, value]) => {
    const { kind, flag = { name, scale: 1 } }: ServerOption = SERVER_OPTIONS[name as ServerOptionName];
    const spelled = `--${flag.name.replace(/[A-Z]/g, (capital) => `-${capital.toLowerCase()}`)}`;
    if (kind === 'switch') return value === true ? [spelled] : [];
    if (typeof value !== 'number') return [spelled, kind === 'json' ? JSON.stringify(value) : String(value)];
    assert(value % flag.scale === 0, 'a setting that becomes a flag is a whole number in the unit of that flag');
    return [spelled, String(value / flag.scale)];
  });
}
