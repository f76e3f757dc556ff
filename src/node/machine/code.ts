/** The identity of a state machine's code, and the forms in which a thread is given code to run. */
import { createHash } from 'node:crypto';
import { ANY_HASH, type CodeUpgrade, type MachineCode } from '../../core/types.ts';

const HEX_DIGITS = 32;
const VERSION_DIGITS = 8;

/** The name of a global function by which a bundle gets what it does not contain. */
export const HOST_REQUIRE = '__scriptoriumRequire';
/** The directory in which a bundle believes it lies. It does not exist. */
export const NOWHERE = '/bundled-state-machine';

/** A module with all that it imports. */
export interface Bundle {
  /** Of `settings` and `text`, which also names the versions of `packages`. */
  readonly hash: string;
  /** One ECMAScript module. */
  readonly text: string;
  /** Its source map, with paths relative to the module's directory. */
  readonly map: string;
  /** What it imports and does not contain. */
  readonly packages: readonly NativePackage[];
  /** The settings that it runs with, as JSON with sorted keys. Absent if there are none. */
  readonly settings?: string;
}

/** Code that an operator asks for. No worker may have it with these settings yet, so they travel with its hash. */
export interface OfferedCode extends MachineCode {
  readonly settings?: string | undefined;
}

/** A package that cannot be bundled. Each worker needs it installed in this version. */
export interface NativePackage {
  /** As in its `package.json`. */
  readonly name: string;
  /** An exact version, not a range. */
  readonly version: string;
  /** Where it was when the bundle was made, relative to the module's directory. */
  readonly directory: string;
}

/** What a thread runs: a bundle, or the URL of a state machine of this package. */
export type Program = Bundle | { readonly module: string };

/**
 * This package is left out of bundles, so their hash does not cover it. An entry point on which the results of state machines
 * depend makes up for that by exporting one of these as `MACHINE_RUNTIME`. Any other library is bundled, and needs none.
 */
export interface MachineRuntime {
  /** Whether this bundle, which imports the entry point, runs on the runtime. */
  recognizes(text: string): boolean;
  /** Returns the text with whatever else its hash must cover. */
  seal(text: string): string;
  /** What the earlier versions that it still runs would have made of a text that it has sealed. */
  earlierSeals(sealed: string): string[];
  /** Calls `evaluate`, which runs the top level of a sealed bundle. Rejects if that was sealed by an unfit version. */
  load<Module>(text: string, evaluate: () => Promise<Module>): Promise<Module>;
  /** A query that throws if the code does not fit the state. A deploy asks it of a copy of the last state, while writes wait. */
  readonly dryRunQuery: Uint8Array;
  /**
   * Queries that succeed with the old code, of which `read` asks a copy. They do the work of recent calls without an effect; with
   * null, there are only those that run no call.
   */
  probesFor(recent: RecentCalls | null, read: (query: Uint8Array) => Promise<Uint8Array>): Promise<Uint8Array[]>;
  /** What became of each call in a command or probe. */
  outcomesOf(request: Uint8Array, answer: Uint8Array): DryRunOutcome[];
}

/** What a state machine was asked shortly before a deploy. */
export interface RecentCalls {
  /** The oldest first. */
  readonly commands: readonly Uint8Array[];
  /** Each as `read` has got it. */
  readonly queries: readonly Uint8Array[];
  /** The log's time at its last entry, in milliseconds since 1970. */
  readonly nowMillis: number;
}

/** What became of one call in the dry run of a deploy. */
export interface DryRunOutcome {
  /** The error that a bug has thrown; null if the call has returned, or was refused on purpose. */
  readonly failure: string | null;
  /** Equal for equal answers, and for all failures. */
  readonly checksum: number;
}

/** Null if no runtime recognizes the bundle. Loads only entry points that the bundle imports. */
export async function runtimeOf(program: Program | Pick<Bundle, 'text'>): Promise<MachineRuntime | null> {
  if (!('text' in program)) return null;
  for (const [, specifier = ''] of program.text.matchAll(/require\("(scriptorium\/\w+)"\)/g)) {
    const { MACHINE_RUNTIME: runtime } = await import(/* webpackIgnore: true */ specifier);
    if (runtime?.recognizes(program.text) === true) return runtime;
  }
  return null;
}

export const hashOf = (text: string): string => createHash('sha256').update(text).digest('hex').slice(0, HEX_DIGITS);

/**
 * The same code with these settings, from `encodeSettings`, in place of those that it had. Other settings make another hash, so
 * everything that stores, compares, deploys or replays code does the same for its settings.
 */
export function withSettings({ settings: _, ...code }: Omit<Bundle, 'hash'>, settings: string | undefined): Bundle {
  if (settings === undefined) return { ...code, hash: hashOf(code.text) };
  // JSON has no zero byte, and no module begins with an object and a zero byte, so no two bundles share what is hashed.
  return { ...code, settings, hash: hashOf(`${settings}\0${code.text}`) };
}

/** The settings that a program runs with, as `encodeSettings` has written them. */
export const settingsTextOf = (program: Program): string | undefined =>
  'text' in program ? program.settings : undefined;

/** A state machine of this package has a declared version in place of a hash. */
export const hashOfVersion = (version: number): string => String(version).padStart(HEX_DIGITS, '0');

/** The declared version; null for the code of a bundle. */
export const versionOf = ({ hash }: MachineCode): number | null =>
  hash.startsWith('0'.repeat(HEX_DIGITS - VERSION_DIGITS)) ? Number(hash) : null;

export const isOwnPackage = (specifier: string): boolean => /^scriptorium(\/|$)/.test(specifier);

export const isSameCode = (one: MachineCode, other: MachineCode): boolean => one.hash === other.hash;

export const describeCode = (code: MachineCode): string =>
  versionOf(code) === null ? `${code.file} with the hash ${code.hash}` : `version ${versionOf(code)} of ${code.file}`;

/** What `status` shows for a byte-level state machine that has no `name`. */
export const UNNAMED = 'unnamed state machine';

/** A name as it stands in the log, where it must not look like a path. */
export function plainName(name: string): string {
  const plain = [...name.replaceAll(/[\p{C}/\\]/gu, '-')].slice(0, 60).join('');
  return /^\.*$/.test(plain) ? `(${plain})` : plain;
}

/**
 * The entry that says which state machine the log is for, and which code answers first. It comes before all commands. An
 * engine has no `code`: any version of it may go on.
 */
export function namingCommand(name: string, code?: MachineCode): CodeUpgrade {
  const from = { file: plainName(name), hash: ANY_HASH };
  return { from, to: code ?? from };
}

/** A naming order replaces no module. In the place of that one's name, it says which version of Node.js answers first. */
export const namedOn = (nodeMajor: number, { from, to }: CodeUpgrade): CodeUpgrade => ({
  from: { ...from, file: `Node.js ${nodeMajor}` },
  to,
});

export function nodeMajorIn({ from }: CodeUpgrade): number | undefined {
  const digits = from.hash === ANY_HASH ? /^Node\.js (\d{1,4})$/.exec(from.file)?.[1] : undefined;
  return digits === undefined ? undefined : Number(digits);
}
