/**
 * Hot reloading for `scriptorium dev`. It upgrades the cluster's code whenever the state machine's module, or a file
 * that the module imports, is saved.
 */

import { type FSWatcher, watch } from 'node:fs';
import { basename, dirname, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { pause } from '../../../base/clock.ts';
import { CodeLibrary } from '../../../node/machine/programs/library.ts';
import { type Contacts, findLeader } from './members.ts';
import { upgradeCode } from './upgrade-code.ts';

/**
 * How long to wait after a file event before reloading. One save causes several events, and a formatter may write the
 * file again right after the editor.
 */
const SETTLE_MILLIS = 50;

/** Where the machine settings come from. */
export interface SettingsSource {
  /** The file with the settings, which is watched too; undefined if they do not come from a file. */
  readonly file: string | undefined;
  read(): object | undefined;
}

export interface ReloadListener {
  /** Called when all workers run the saved code. */
  taken(): void;
  failed(error: unknown): void;
}

/**
 * Removes a file name's extension. Names are compared without their extensions, because an import of `./rules` or
 * `./rules.js` may resolve to `rules.ts`.
 */
const stemOf = (name: string): string => name.replace(/\.(?:[cm]?[jt]sx?|json)$/, '');

/** Errors of `watch` that are ignored: the directory does not exist yet, or this process may not read it. */
const UNWATCHABLE = ['ENOENT', 'ENOTDIR', 'EACCES'];

/**
 * Calls back when a source file is written, replaced, created or removed. It watches directories instead of files,
 * because many editors save by renaming a new file over the old one, and because an imported file or its directory may
 * not exist yet.
 */
class PathWatcher {
  readonly #changed: () => void;
  /** For each watched directory, the names in it that matter, without their extensions. */
  readonly #stems = new Map<string, Set<string>>();
  readonly #watchers: FSWatcher[] = [];

  constructor(changed: () => void) {
    this.#changed = changed;
  }

  /** Watches an absolute path and each directory on the way to it. Throws if the system's limit on watches is hit. */
  add(path: string): void {
    const directory = dirname(path);
    if (directory === path) return;
    this.add(directory);
    (this.#stems.get(directory) ?? this.#watch(directory)).add(stemOf(basename(path)));
  }

  close(): void {
    for (const watcher of this.#watchers) watcher.close();
  }

  #watch(directory: string): Set<string> {
    const stems = new Set<string>();
    try {
      const watcher = watch(directory, { persistent: false }, (_, name) => {
        if (name === null || stems.has(stemOf(name))) this.#changed();
      });
      this.#watchers.push(watcher.on('error', this.#changed));
    } catch (error) {
      if (!UNWATCHABLE.includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
    }
    this.#stems.set(directory, stems);
    return stems;
  }
}

/** Watches a module from its construction until `stop`, and upgrades the cluster's code after each change. */
export class Reloader {
  readonly #contacts: Contacts;
  readonly #path: string;
  readonly #listener: ReloadListener;
  readonly #settings: SettingsSource | undefined;
  #watcher: PathWatcher | null = null;
  /** True if a file was saved since the last reload started. */
  #isSaved = false;
  #isBusy = false;
  #isStopped = false;
  /**
   * True if the code was upgraded, or a reload failed, since the listener's `taken` was last called. The next
   * successful reload must then call `taken`, even if that reload changes no code.
   */
  #owesReport = false;

  /** Starts with a reload, because the files may have changed while the cluster was down. */
  constructor(contacts: Contacts, path: string, listener: ReloadListener, settings?: SettingsSource) {
    this.#settings = settings;
    this.#contacts = contacts;
    this.#path = resolve(path);
    this.#listener = listener;
    void this.#saved();
  }

  stop(): void {
    this.#isStopped = true;
    this.#watcher?.close();
  }

  /** Handles a save. Reloads run one at a time, and all saves during a reload together cause one further reload. */
  async #saved(): Promise<void> {
    this.#isSaved = true;
    if (this.#isBusy) return;
    this.#isBusy = true;
    while (this.#isSaved) {
      await pause(SETTLE_MILLIS);
      if (this.#isStopped) return;
      this.#isSaved = false;
      await this.#reload().catch((error: unknown) => {
        // If a file was saved during the reload, ignore the failure: the reload read outdated or half-written files.
        if (this.#isSaved || this.#isStopped) return;
        this.#owesReport = true;
        this.#listener.failed(error);
      });
    }
    this.#isBusy = false;
  }

  async #reload(): Promise<void> {
    // Closing the old watches loses no save, because each file is watched again before it is read.
    this.#watcher?.close();
    const watcher = new PathWatcher(() => void this.#saved());
    this.#watcher = watcher;
    watcher.add(this.#path);
    if (this.#settings?.file !== undefined) watcher.add(resolve(this.#settings.file));
    const source = { module: pathToFileURL(this.#path), settings: this.#settings?.read() };
    const { offered } = await CodeLibrary.open(source, (path) => watcher.add(path));
    const isNew = (await findLeader(this.#contacts)).status.code !== offered.hash;
    if (isNew) await upgradeCode(this.#contacts, offered);
    this.#owesReport ||= isNew;
    // If a file was saved during this reload, the running code may be outdated. Let the next reload call `taken`.
    if (this.#isSaved || !this.#owesReport) return;
    this.#owesReport = false;
    this.#listener.taken();
  }
}
