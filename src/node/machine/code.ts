/**
 * Types and helpers for a state machine's code. Code is identified by a hash, which the log records, so that all
 * workers apply each entry with the same code. User code is a bundle. The built-in state machines, such as named logs,
 * are not bundled, and have a version number in place of a hash.
 */

import { createHash } from 'node:crypto';
import { lazily } from '../../base/shortage.ts';
import { ANY_HASH, type CodeUpgrade, type MachineCode } from '../../core/types.ts';

const HEX_DIGITS = 32;
const VERSION_DIGITS = 8;

/** The name of the global function through which a bundle loads Node.js modules, scriptorium and native packages. */
export const HOST_REQUIRE = '__scriptoriumRequire';
/** The fake directory that a bundle sees as `import.meta.dirname`. It does not exist. */
export const NOWHERE = '/bundled-state-machine';

/** A module with all that it imports. */
export interface Bundle {
  /** The hash of `settings` and `text`. The text contains the versions of `packages`, so they are covered too. */
  readonly hash: string;
  /** The code, as a single ECMAScript module. */
  readonly text: string;
  /** The source map of `text`, with paths relative to the module's directory. */
  readonly map: string;
  /** The native packages that the code imports. They are not part of `text`. */
  readonly packages: readonly NativePackage[];
  /** The settings that the code runs with, as JSON with sorted keys. Absent if there are none. */
  readonly settings?: string;
}

/** Code that an operator wants to upgrade to. It includes its settings, because the workers may not have them yet. */
export interface OfferedCode extends MachineCode {
  readonly settings?: string | undefined;
}

/** A package that cannot be bundled. Each worker needs it installed in this version. */
export interface NativePackage {
  /** The name in the package's `package.json`. */
  readonly name: string;
  /** An exact version, not a range. */
  readonly version: string;
  /** The package's directory when the bundle was made, relative to the module's directory. */
  readonly directory: string;
}

/**
 * The code that a state machine's thread runs: a bundle, or the URL of a built-in state machine's module. If the module
 * can behave as several versions, `version` selects one, and the module exports `factoryOfVersion(version)`.
 */
export type Program = Bundle | { readonly module: string; readonly version?: number };

/**
 * A part of scriptorium on which the results of state machines depend, such as the runtime of typed machines.
 *
 * Bundles include other libraries, but not scriptorium itself, so a change to such a runtime would not change a
 * bundle's hash. The runtime therefore "seals" each bundle: it adds the runtime's version to the bundle's text.
 *
 * An entry point such as `scriptorium/machine` exports its runtime as `MACHINE_RUNTIME`.
 */
export interface MachineRuntime {
  /** Whether the bundle `text` really runs on this runtime, rather than merely importing the runtime's entry point. */
  recognizes(text: string): boolean;
  /** Returns the text with the runtime's version added, so that the bundle's hash covers that version. */
  seal(text: string): string;
  /**
   * Returns older variants of a sealed text: one for each earlier runtime version that is still supported. A worker
   * hashes the variants to recognize its own code under an older seal.
   */
  earlierSeals(sealed: string): string[];
  /** Loads the runtime's own modules in advance, which `load` would otherwise do. */
  preload(): Promise<unknown>;
  /** Calls `evaluate`, which runs a bundle's top level. Rejects if an unsupported version has sealed the bundle. */
  load<Module>(text: string, evaluate: () => Promise<Module>): Promise<Module>;
  /** A query that throws if the code cannot work with the state. A deploy runs it on a copy of the newest state. */
  readonly dryRunQuery: Uint8Array;
  /** Loads the code that only the dry run of a deploy needs. */
  loadProber(): Promise<Prober>;
}

/** The part of a runtime with which the dry run of a deploy tries the handlers of the new code. */
export interface Prober {
  /**
   * Returns probes for the dry run of a deploy. A probe is a query that runs one handler without changing the state.
   * Only probes that succeed with the old code are returned.
   * @param recent - Calls from shortly before the deploy, which some probes repeat. If null, those probes are left out.
   * @param read - Runs a query on a copy of the state that has the old code.
   */
  probesFor(recent: RecentCalls | null, read: (query: Uint8Array) => Promise<Uint8Array>): Promise<Uint8Array[]>;
  /** Decodes the outcome of each call in `request`, which is a command or a probe, from the machine's `answer`. */
  outcomesOf(request: Uint8Array, answer: Uint8Array): DryRunOutcome[];
}

/** The commands and queries that a state machine received shortly before a deploy. */
export interface RecentCalls {
  /** The commands, oldest first. */
  readonly commands: readonly Uint8Array[];
  /** The queries, as they were passed to the state machine's `read`. */
  readonly queries: readonly Uint8Array[];
  /** The timestamp of the last log entry, in milliseconds since 1970. */
  readonly nowMillis: number;
}

/** The outcome of one call in the dry run of a deploy. */
export interface DryRunOutcome {
  /** The text of an unexpected error. Null if the call returned, or was refused on purpose. */
  readonly failure: string | null;
  /** A checksum of the answer. All failed calls have the same checksum. */
  readonly checksum: number;
}

/** The entry points that have been imported. */
const entryPoints = new Map<string, () => Promise<{ MACHINE_RUNTIME?: MachineRuntime }>>();

/** Names the runtime that an entry point exports, so that `runtimeOf` need not load all else that it exports. */
export function knowRuntime(entryPoint: string, runtime: MachineRuntime): void {
  entryPoints.set(entryPoint, async () => ({ MACHINE_RUNTIME: runtime }));
}

/** Returns the runtime that a bundle runs on, or null if it has none. Loads only entry points that the bundle uses. */
export async function runtimeOf(program: Program | Pick<Bundle, 'text'>): Promise<MachineRuntime | null> {
  if (!('text' in program)) return null;
  for (const [, specifier = ''] of program.text.matchAll(/require\("(scriptorium\/\w+)"\)/g)) {
    const load = entryPoints.get(specifier) ?? lazily(() => import(/* webpackIgnore: true */ specifier));
    const { MACHINE_RUNTIME: runtime } = await load();
    entryPoints.set(specifier, load);
    if (runtime?.recognizes(program.text) === true) return runtime;
  }
  return null;
}

export const hashOf = (text: string): string => createHash('sha256').update(text).digest('hex').slice(0, HEX_DIGITS);

/**
 * Returns the same code with other settings, which come from `encodeSettings`. The settings are part of the hash, so a
 * change of settings is stored, compared, deployed and replayed exactly like a change of code.
 */
export function withSettings({ settings: _, ...code }: Omit<Bundle, 'hash'>, settings: string | undefined): Bundle {
  if (settings === undefined) return { ...code, hash: hashOf(code.text) };
  // Different bundles never yield the same string here. JSON contains no zero byte, so the separator is unambiguous.
  // Nor can the string equal the text of a bundle without settings: no valid module begins with JSON and a zero byte.
  return { ...code, settings, hash: hashOf(`${settings}\0${code.text}`) };
}

/** Returns the settings of a program as JSON, or undefined if it has none. */
export const settingsTextOf = (program: Program): string | undefined =>
  'text' in program ? program.settings : undefined;

/** Returns the "hash" of a built-in state machine: its version number, padded with zeros to the length of a hash. */
export const hashOfVersion = (version: number): string => String(version).padStart(HEX_DIGITS, '0');

/** Returns the version number of a built-in state machine, or null if the code is a bundle. */
export const versionOf = ({ hash }: MachineCode): number | null =>
  hash.startsWith('0'.repeat(HEX_DIGITS - VERSION_DIGITS)) ? Number(hash) : null;

export const isOwnPackage = (specifier: string): boolean => /^scriptorium(\/|$)/.test(specifier);

export const isSameCode = (one: MachineCode, other: MachineCode): boolean => one.hash === other.hash;

export const describeCode = (code: MachineCode): string =>
  versionOf(code) === null ? `${code.file} with the hash ${code.hash}` : `version ${versionOf(code)} of ${code.file}`;

/** What `status` shows for a byte-level state machine that has no `name`. */
export const UNNAMED = 'unnamed state machine';

/** Cleans up a name for the log: at most 60 characters, no control characters, and nothing that looks like a path. */
export function plainName(name: string): string {
  const plain = [...name.replaceAll(/[\p{C}/\\]/gu, '-')].slice(0, 60).join('');
  return /^\.*$/.test(plain) ? `(${plain})` : plain;
}

/**
 * Returns the naming command: a special code upgrade that precedes all commands in a log. It records which state
 * machine the log is for, and which code applies the first commands. For an engine, such as Redis, omit `code`, because
 * any version of the engine may continue the log.
 */
export function namingCommand(name: string, code?: MachineCode): CodeUpgrade {
  const from = { file: plainName(name), hash: ANY_HASH };
  return { from, to: code ?? from };
}

/**
 * Adds the leader's major version of Node.js to a naming command. The version overwrites `from.file`. In other code
 * upgrades that field names the code that is replaced, but a naming command replaces no code.
 */
export const namedOn = (nodeMajor: number, { from, to }: CodeUpgrade): CodeUpgrade => ({
  from: { ...from, file: `Node.js ${nodeMajor}` },
  to,
});

/** Returns the version that `namedOn` has stored in a naming command, or undefined if there is none. */
export function nodeMajorIn({ from }: CodeUpgrade): number | undefined {
  const digits = from.hash === ANY_HASH ? /^Node\.js (\d{1,4})$/.exec(from.file)?.[1] : undefined;
  return digits === undefined ? undefined : Number(digits);
}
