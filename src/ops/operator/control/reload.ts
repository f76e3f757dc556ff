/**
 * Hot reloading. Keeps a cluster on the code that is on the disk: upgrades the code whenever the module, or a file that it
 * imports, is saved.
 */

import { type FSWatcher, watch } from 'node:fs';
import { basename, dirname, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { pause } from '../../../base/clock.ts';
import { CodeLibrary } from '../../../node/machine/programs/library.ts';
import { type Contacts, findLeader } from './members.ts';
import { upgradeCode } from './upgrade-code.ts';

/** One save is several events, and a formatter may write again right after the editor. */
const SETTLE_MILLIS = 50;

/** Where the settings of the module come from. */
export interface SettingsSource {
  /** If they are in a file, that is watched too. */
  readonly file: string | undefined;
  read(): object | undefined;
}

export interface ReloadListener {
  /** All workers run the saved code now. */
  taken(): void;
  failed(error: unknown): void;
}

/** An import of `./rules` or `./rules.js` may mean `rules.ts`. */
const stemOf = (name: string): string => name.replace(/\.(?:[cm]?[jt]sx?|json)$/, '');

/** A directory with one of these is missing, or is an ancestor that may only be passed through. */
const UNWATCHABLE = ['ENOENT', 'ENOTDIR', 'EACCES'];

/**
 * Tells when a source file is written, replaced, made or removed. It watches directories, not files: many editors save by
 * renaming a new file over the old one, and an imported file or its directory may not exist yet.
 */
class PathWatcher {
  readonly #changed: () => void;
  readonly #stems = new Map<string, Set<string>>();
  readonly #watchers: FSWatcher[] = [];

  constructor(changed: () => void) {
    this.#changed = changed;
  }

  /** Watches an absolute path and each directory on the way to it. Throws if the system has no watches left. */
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

export class Reloader {
  readonly #contacts: Contacts;
  readonly #path: string;
  readonly #listener: ReloadListener;
  readonly #settings: SettingsSource | undefined;
  #watcher: PathWatcher | null = null;
  #isSaved = false;
  #isBusy = false;
  #isStopped = false;
  /** Code was upgraded or has failed since the last `taken`. */
  #owesReport = false;

  /** Compares at once: the files may have changed while the cluster was down, even back to code that a code upgrade has replaced. */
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

  /** One code upgrade at a time. All saves during it make one more. */
  async #saved(): Promise<void> {
    this.#isSaved = true;
    if (this.#isBusy) return;
    this.#isBusy = true;
    while (this.#isSaved) {
      await pause(SETTLE_MILLIS);
      if (this.#isStopped) return;
      this.#isSaved = false;
      await this.#reload().catch((error: unknown) => {
        // After another save, the failure is about files that are gone, or that were half written.
        if (this.#isSaved || this.#isStopped) return;
        this.#owesReport = true;
        this.#listener.failed(error);
      });
    }
    this.#isBusy = false;
  }

  async #reload(): Promise<void> {
    // Each file is watched before it is read, so no save falls between the old watches and the new ones.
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
    // After another save, what serves may not be what is saved.
    if (this.#isSaved || !this.#owesReport) return;
    this.#owesReport = false;
    this.#listener.taken();
  }
}
