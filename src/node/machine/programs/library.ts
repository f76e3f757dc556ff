/** The code that one worker can run. All its threads take their bytes from here, and only by their hash. */
import { basename } from 'node:path';
import { ScriptoriumError } from '../../../base/errors.ts';
import { encodeSettings } from '../../../base/machine-settings.ts';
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

/** Besides the worker's own. Others can be fetched again. */
const KEPT_BUNDLES = 8;

export interface CodeSource {
  readonly module: URL;
  /** What the log calls the code in place of the name of `module`. */
  readonly name?: string;
  readonly version?: number;
  /** The module, if it is bundled already. */
  readonly bundle?: Bundle | undefined;
  /** Without them, `bundle` keeps the settings that it has. */
  readonly settings?: object | undefined;
}

/** `to` applies what `from` has answered before the entry `index`. See `CodeUpgrade.replays`. */
export interface StandIn extends CodeUpgrade {
  readonly index: Index;
}

/** The code that really runs where the log names `code` at the entry `index`. `standIns` are in the order of the log. */
export const codeInPlaceOf = (code: MachineCode, index: Index, standIns: readonly StandIn[]): MachineCode =>
  standIns.reduce((now, one) => (index < one.index && isSameCode(now, one.from) ? one.to : now), code);

export class CodeLibrary {
  /** The code that the worker was started with. */
  readonly own: MachineCode;
  /** The module that it was made of. */
  readonly home: URL;
  /** Gets a bundle from the scribes. Rejects with CODE_MISSING if they have none that can be trusted. */
  fetch: (code: MachineCode) => Promise<Bundle> = (code) => Promise.reject(codeMissing(code, 'it is not here'));
  /** The orders to replay that a thread of this worker has come to. */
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

  /** Rejects with STATE_MACHINE_FAILED if a file of the module is missing or has an error. */
  static async open(
    { module, name, version, bundle: given, settings }: CodeSource,
    onPath?: (path: string) => void,
  ): Promise<CodeLibrary> {
    const file = plainName(name ?? decodeURIComponent(basename(module.pathname)));
    const settingsText = encodeSettings(settings);
    if (version !== undefined && settingsText !== undefined)
      throw new ScriptoriumError('BAD_OPTION', `the state machine "${file}" takes no settings; leave them out`);
    if (version !== undefined)
      return new CodeLibrary({ file, hash: hashOfVersion(version) }, module, { module: module.href });
    const code = given ?? (await bundleModule(module, onPath));
    const bundle = settings === undefined ? code : withSettings(code, settingsText);
    const earlier = (await runtimeOf(bundle))?.earlierSeals(bundle.text);
    const earlierHashes = earlier?.map((text) => withSettings({ ...bundle, text }, bundle.settings).hash);
    return new CodeLibrary({ file, hash: bundle.hash }, module, bundle, earlierHashes);
  }

  /** `own`, as an operator's command asks the workers for it. */
  get offered(): OfferedCode {
    return { ...this.own, settings: settingsTextOf(this.#program) };
  }

  /** Whether `code` is the worker's own, or the same source for an earlier version of its runtime. */
  isOwnSource(code: MachineCode): boolean {
    return isSameCode(code, this.own) || this.#earlierHashes.includes(code.hash);
  }

  /** Rejects with CODE_MISSING if neither this worker nor the scribes have a bundle that can be trusted. */
  async programOf(code: OfferedCode): Promise<Program> {
    if (isSameCode(code, this.own)) return this.#program;
    if (versionOf(code) !== null || versionOf(this.own) !== null) {
      const message = `the log is for ${describeCode(code)}, and this worker has ${describeCode(this.own)}`;
      throw new ScriptoriumError('CODE_MISSING', `${message}; start it with the program that wrote the log`);
    }
    const bundle = this.#others.get(code.hash) ?? (await this.#find(code));
    this.#others.delete(code.hash);
    this.#others.set(code.hash, bundle);
    for (const hash of [...this.#others.keys()].slice(0, -KEPT_BUNDLES)) this.#others.delete(hash);
    return bundle;
  }

  /** Code that an operator upgrades to is not on the scribes at first: it lies beside the worker's own module. */
  async #find(code: OfferedCode): Promise<Bundle> {
    try {
      return await this.fetch(code);
    } catch (error) {
      const beside = await bundleModule(new URL(encodeURIComponent(code.file), this.home)).catch(() => null);
      // The worker's own code serves too, if only the settings are new.
      const bundles = [beside, this.#program].filter((one): one is Bundle => one !== null && 'text' in one);
      const found = bundles
        .flatMap((one) => [withSettings(one, code.settings), withSettings(one, this.offered.settings)])
        .find(({ hash }) => hash === code.hash);
      if (found === undefined) throw error;
      return found;
    }
  }
}

export const codeMissing = (code: MachineCode, why: string): ScriptoriumError =>
  new ScriptoriumError(
    'CODE_MISSING',
    `the state machine is ${describeCode(code)}, and ${why}; start a worker with that module, or put it beside this worker's, and try again`,
    { outcome: 'not-executed' },
  );
