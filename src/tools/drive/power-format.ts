/**
 * The formats of the power test: its report, and the messages between the recording host and the tested host.
 * docs/reference/report-formats.md describes them. All are JSON, and are validated when they are read.
 */
import { posix } from 'node:path';
import { MAX_ENTRY_BYTES } from '../../core/limits.ts';
import type { Drive, Verified } from './records.ts';

/** The hidden command that runs a `PowerJob` on the tested host. */
export const POWER_JOB_COMMAND = 'power-job';

export interface PowerLoad {
  /** Identifies the run. It names the run's directory, and decides the content of its records. */
  readonly seed: number;
  /** The directory on the tested host in which the run creates its own directory. */
  readonly parent: string;
  readonly blockSize: number;
  readonly rate: number;
  /** The writer gives up if the power is still on after this time. */
  readonly seconds: number;
}

export const POWER_QUEUE_DEPTH = 32;

export const directoryOf = ({ parent, seed }: PowerLoad): string => posix.join(parent, `scriptorium-power-cut-${seed}`);

export interface PowerJob {
  readonly schema: 1;
  readonly step: 'write' | 'verify' | 'remove';
  readonly load: PowerLoad;
  readonly acknowledged: number;
  /** The boot id of the recording host. */
  readonly bootId: string;
}

interface Started {
  readonly bootId: string;
  readonly drive: Drive;
}

export interface Found {
  readonly bootId: string;
  readonly host: string;
  /** Whether the writer has left a mark that it stopped while the host still had power. */
  readonly wasStopped: boolean;
  /** Null if the run's directory does not exist. */
  readonly records: Verified | null;
  /** If the journal cannot be opened: the last index before the damage, where that is known. */
  readonly repairableIndex: number | null;
}

export type PowerMessage = { started: Started } | { acknowledged: number } | { found: Found };

export interface PowerRun {
  readonly format: 'power-cut';
  readonly schema: 1;
  readonly time: string;
  readonly ssh: { readonly host: string; readonly configuration: string | null; readonly program: string };
  readonly load: PowerLoad;
  started: Started | null;
  acknowledged: number;
  /** The time from the start of the writer to the last acknowledgement. */
  writeSeconds: number;
  /**
   * How the writing ended, or null if no end was seen:
   * - `disconnected`: the connection broke, as it does in a power cut.
   * - `stopped`: the writer ended, or was told to end.
   * - `survived`: the connection broke, but the host was later found not to have restarted.
   */
  ending: 'disconnected' | 'stopped' | 'survived' | null;
  found: Found | null;
  writeError: string | null;
  verifyError: string | null;
  isRemoved: boolean;
}

type Check = (value: unknown) => boolean;

const isText: Check = (value) => typeof value === 'string';
const isBoolean: Check = (value) => typeof value === 'boolean';
const isBootId: Check = (value) => typeof value === 'string' && /^[\da-f-]{36}$/.test(value);
const between =
  (min: number, max: number): Check =>
  (value) =>
    Number.isInteger(value) && Number(value) >= min && Number(value) <= max;
const isCount = between(0, Number.MAX_SAFE_INTEGER);
const among =
  (...allowed: unknown[]): Check =>
  (value) =>
    allowed.includes(value);
const orNull =
  (check: Check): Check =>
  (value) =>
    value === null || check(value);
const shape =
  <T>(fields: Record<keyof T, Check>): Check =>
  (value) =>
    Object.entries<Check>(fields).every(([name, check]) => check(Object(value)[name]));

const isLoad = shape<PowerLoad>({
  seed: isCount,
  parent: isText,
  blockSize: between(16, MAX_ENTRY_BYTES),
  rate: isCount,
  seconds: isCount,
});
const isStarted = shape<Started>({
  bootId: isBootId,
  drive: shape<Drive>({
    host: isText,
    device: orNull(isText),
    fileSystem: isText,
    writeMode: isText,
    durabilityWarning: orNull(isText),
  }),
});
const isFound = shape<Found>({
  bootId: isBootId,
  host: isText,
  wasStopped: isBoolean,
  records: orNull(shape<Verified>({ intact: isCount, lastIndex: orNull(isCount), problem: orNull(isText) })),
  repairableIndex: orNull(isCount),
});
const MESSAGES = [shape({ started: isStarted }), shape({ acknowledged: isCount }), shape({ found: isFound })];

/** Makes a parser, which returns null for text that is not JSON or does not pass `check`. */
const parser =
  <T>(check: Check) =>
  (text: string): T | null => {
    try {
      const value = JSON.parse(text);
      return check(value) ? value : null;
    } catch {
      return null;
    }
  };

export const parsePowerMessage = parser<PowerMessage>(
  (value) => Object.keys(Object(value)).length === 1 && MESSAGES.some((check) => check(value)),
);

export const parsePowerJob = parser<PowerJob>(
  shape<PowerJob>({
    schema: among(1),
    step: among('write', 'verify', 'remove'),
    load: isLoad,
    acknowledged: isCount,
    bootId: isText,
  }),
);

export const parsePowerRun = parser<PowerRun>(
  shape<PowerRun>({
    format: among('power-cut'),
    schema: among(1),
    time: isText,
    ssh: shape<PowerRun['ssh']>({ host: isText, configuration: orNull(isText), program: isText }),
    load: isLoad,
    started: orNull(isStarted),
    acknowledged: isCount,
    writeSeconds: Number.isFinite,
    ending: among('disconnected', 'stopped', 'survived', null),
    found: orNull(isFound),
    writeError: orNull(isText),
    verifyError: orNull(isText),
    isRemoved: isBoolean,
  }),
);
