/**
 * Tells when a source file is written, replaced, made or removed. It watches directories, not files: many editors save by
 * renaming a new file over the old one, and an imported file or its directory may not exist yet.
 */
import { type FSWatcher, watch } from 'node:fs';
import { basename, dirname } from 'node:path';

/** An import of `./rules` or `./rules.js` may mean `rules.ts`. */
const stemOf = (name: string): string => name.replace(/\.(?:[cm]?[jt]sx?|json)$/, '');

/** A directory with one of these is missing, or is an ancestor that may only be passed through. */
const UNWATCHABLE = ['ENOENT', 'ENOTDIR', 'EACCES'];

export class PathWatcher {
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
