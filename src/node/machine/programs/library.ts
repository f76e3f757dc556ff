/**
 * A worker's cache of state machine code. It holds the code that the worker was started with, and fetches other code
 * when the log calls for it. All state machine threads of the worker get their code from here, by its hash, so a file
 * that changes on disk cannot make them run different code.
 */

import { basename } from 'node:path';
import { ScriptoriumError } from '../../../base/errors.ts';
import { encodeSettings } from '../../../base/machine-settings.ts';
import { isShortage } from '../../../base/shortage.ts';
import type { CodeUpgrade, Index, MachineCode } from '../../../core/types.ts';
import { bundleModule } from '../bundle.ts';
import {
  type Bundle,
  describeCode,
  hashOfVersion,
  isSameCode,
  type OfferedCode,
  type Program,
  plainName,
  runtimeOf,
  settingsTextOf,
  versionOf,
  withSettings,
} from '../code.ts';

/** The number of bundles that are cached in addition to the worker's own. An evicted bundle can be fetched again. */
const KEPT_BUNDLES = 8;

/** Describes the code that a worker is started with. */
export interface CodeSource {
  readonly module: URL;
  /** The name of the code in the log. Default: the file name of `module`. */
  readonly name?: string;
  /** Set only for a built-in state machine, which has a version number and is not bundled. */
  readonly version?: number;
  /** The oldest version that the module of a built-in state machine can still behave as. Default: only `version`. */
  readonly oldestVersion?: number;
  /** The bundle of `module`, if the caller already has it. */
  readonly bundle?: Bundle | undefined;
  /** The state machine's settings. If they are absent, `bundle` keeps its own settings. */
  readonly settings?: object | undefined;
}

/**
 * A code upgrade whose new code rebuilds the state by replaying the log (`CodeUpgrade.replays`). The new code thus
 * "stands in" for the old code: it also applies the entries before the upgrade. `index` is the upgrade's log index.
 */
export interface StandIn extends CodeUpgrade {
  readonly index: Index;
}

/**
 * Returns the code that must apply the entry `index`. For example, if the log assigns the entry to code A, and
 * `standIns` has later upgrades from A to B and from B to C, the result is C. Without such upgrades, it is A.
 *
 * @param code The code that the log assigns to the entry.
 * @param standIns Must be in log order.
 */
export const codeInPlaceOf = (code: MachineCode, index: Index, standIns: readonly StandIn[]): MachineCode =>
  standIns.reduce((now, standIn) => (index < standIn.index && isSameCode(now, standIn.from) ? standIn.to : now), code);

export class CodeLibrary {
  /** The code that the worker was started with. */
  readonly own: MachineCode;
  /** The `handlerRevisions` of that code. They are known once a thread has loaded it. */
  ownRevisions: ReadonlyMap<string, number> = new Map();
  /** The URL of the module that the worker was started with. */
  readonly home: URL;
  /** Fetches a bundle from the scribes; the worker sets this. Rejects with CODE_MISSING if no trusted copy exists. */
  fetch: (code: MachineCode) => Promise<Bundle> = (code) =>
    Promise.reject(codeMissing(code, 'this worker does not have it'));
  /** The upgrades by replay (see `StandIn`) that any state machine thread of this worker has reached in the log. */
  readonly standIns: StandIn[] = [];
  readonly #program: Program;
  readonly #earlierHashes: readonly string[];
  readonly #others = new Map<string, Bundle>();

  private constructor(own: MachineCode, home: URL, program: Program, earlierHashes: readonly string[] = []) {
    this.#earlierHashes = earlierHashes;
    this.own = own;
    this.home = home;
    this.#program = program;
  }

  /** Bundles the module if necessary. Rejects with STATE_MACHINE_FAILED if a file is missing or has an error. */
  static async open(
    { module, name, version, oldestVersion, bundle: given, settings }: CodeSource,
    onPath?: (path: string) => void,
  ): Promise<CodeLibrary> {
    const file = plainName(name ?? decodeURIComponent(basename(module.pathname)));
    const settingsText = encodeSettings(settings);
    if (version !== undefined && settingsText !== undefined)
      throw new ScriptoriumError('BAD_OPTION', `the state machine "${file}" takes no settings; leave them out`);
    if (version !== undefined) {
      const program = { module: module.href, ...(oldestVersion !== undefined && { version }) };
      const earlierHashes: string[] = [];
      for (let earlier = oldestVersion ?? version; earlier < version; earlier++)
        earlierHashes.push(hashOfVersion(earlier));
      return new CodeLibrary({ file, hash: hashOfVersion(version) }, module, program, earlierHashes);
    }
    const code = given ?? (await bundleModule(module, onPath));
    const bundle = settings === undefined ? code : withSettings(code, settingsText);
    const earlier = (await runtimeOf(bundle))?.earlierSeals(bundle.text);
    const earlierHashes = earlier?.map((text) => withSettings({ ...bundle, text }, bundle.settings).hash);
    return new CodeLibrary({ file, hash: bundle.hash }, module, bundle, earlierHashes);
  }

  /** The worker's own code with its settings, in the form that an operator's request for a code upgrade uses. */
  get offered(): OfferedCode {
    return { ...this.own, settings: settingsTextOf(this.#program) };
  }

  /**
   * Whether `code` was made from the same source as the worker's own code. The two hashes need not be equal, because a
   * bundle's hash also covers the version of scriptorium's runtime (`MachineRuntime`). So the hashes that the worker's
   * source would get with earlier versions of the runtime are accepted too. So are the earlier versions of a built-in
   * state machine that its module can still behave as.
   */
  isOwnSource(code: MachineCode): boolean {
    return isSameCode(code, this.own) || this.#earlierHashes.includes(code.hash);
  }

  /** Returns the program for `code`. Rejects with CODE_MISSING if neither this worker nor the scribes can supply it. */
  async programOf(code: OfferedCode): Promise<Program> {
    if (isSameCode(code, this.own)) return this.#program;
    const version = versionOf(code);
    if (version !== null && 'module' in this.#program && this.isOwnSource(code)) return { ...this.#program, version };
    if (version !== null || versionOf(this.own) !== null) {
      const message = `the log is for ${describeCode(code)}, and this worker has ${describeCode(this.own)}`;
      throw new ScriptoriumError('CODE_MISSING', `${message}; start the worker with the program that wrote the log`);
    }
    const bundle = this.#others.get(code.hash) ?? (await this.#find(code));
    this.#others.delete(code.hash);
    this.#others.set(code.hash, bundle);
    for (const hash of [...this.#others.keys()].slice(0, -KEPT_BUNDLES)) this.#others.delete(hash);
    return bundle;
  }

  /**
   * Fetches `code` from the scribes. If that fails, bundles the file `code.file` in the folder of the worker's own
   * module. When an operator starts a code upgrade, the new code exists only as such a file.
   */
  async #find(code: OfferedCode): Promise<Bundle> {
    try {
      return await this.fetch(code);
    } catch (error) {
      const beside = await bundleModule(new URL(encodeURIComponent(code.file), this.home)).catch((cause: unknown) =>
        isShortage(cause) ? Promise.reject(cause) : null,
      );
      // Try the worker's own bundle too, because an upgrade may change only the settings.
      const bundles = [beside, this.#program].filter(
        (candidate): candidate is Bundle => candidate !== null && 'text' in candidate,
      );
      const found = bundles
        .flatMap((candidate) => [
          withSettings(candidate, code.settings),
          withSettings(candidate, this.offered.settings),
        ])
        .find(({ hash }) => hash === code.hash);
      if (found === undefined) throw error;
      return found;
    }
  }
}

export const codeMissing = (code: MachineCode, why: string): ScriptoriumError =>
  new ScriptoriumError(
    'CODE_MISSING',
    `the state machine is ${describeCode(code)}, and ${why}; ` +
      "start a worker with that module, or put the module in the same folder as this worker's module, and try again",
    { outcome: 'not-executed' },
  );
