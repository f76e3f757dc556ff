/**
 * Loads a modified copy of the compiled cores and drivers. The copy either has a planted bug, or has its private fields
 * made public so that the model checker can copy and compare states. The production code thus needs no test switches.
 */
import { cpSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { temporaryDirectory } from '../../harness/temporary.ts';
import type { Cores } from '../cores.ts';

export interface Patch {
  /** A path relative to dist/src. `COPIED` must include it. */
  readonly file: string;
  readonly find: string;
  readonly replace: string;
}

/**
 * Adds a patch that switches off the assertions of src/. Every mutant runs that way: an assertion would often stop the
 * bug first, and the test would no longer show that the simulator's own invariants can find it.
 */
export const withoutAssertions = (patches: readonly Patch[]): readonly Patch[] => [
  ...patches,
  { file: 'core/assert.js', find: 'if (!condition)', replace: 'if (false)' },
];

/** The files that the cores and their drivers need. Apart from each other, they import only the addon. */
const COPIED = [
  'core',
  'base/bytes.js',
  'base/causes.js',
  'base/changes.js',
  'base/clock.js',
  'base/errors.js',
  'base/debounce.js',
  'base/event-queue.js',
  'base/keep-shape.js',
  'base/shortage.js',
  'base/unpinned.js',
  'base/scheduler.js',
  'base/wake-timer.js',
  'node/machine/code.js',
  'node/machine/tasks.js',
  'wire',
  'node/scribe',
  'node/worker',
];
const ADDON = new URL('../../../src/base/addon/addon.js', import.meta.url);

/** Copies the code into a temporary folder, lets `change` modify it, and loads the result. */
async function loadChanged(change: (folder: string) => void): Promise<Cores> {
  const folder = temporaryDirectory();
  for (const path of COPIED)
    cpSync(new URL(`../../../src/${path}`, import.meta.url), join(folder, path), { recursive: true });
  writeFileSync(join(folder, 'package.json'), '{"type":"module"}');
  mkdirSync(join(folder, 'base', 'addon'));
  writeFileSync(join(folder, 'base', 'addon', 'addon.js'), `export * from '${ADDON.href}';`);
  const portable = `import '${ADDON.href}'; export * from '${new URL('portable.js', ADDON).href}';`;
  writeFileSync(join(folder, 'base', 'addon', 'portable.js'), portable);
  change(folder);
  const load = (file: string): Promise<unknown> => import(pathToFileURL(join(folder, file)).href);
  const files = ['core/scribe/core.js', 'core/worker/core.js', 'node/scribe/driver.js', 'node/worker/driver.js'];
  const loaded = await Promise.all(files.map(load));
  return Object.assign({}, ...loaded) as Cores;
}

/** A patch that does not match exactly once is refused: no mutant silently becomes the original. */
export function applyPatches(folder: string, patches: readonly Patch[]): void {
  for (const { file, find, replace } of patches) {
    const path = join(folder, file);
    const parts = readFileSync(path, 'utf8').split(find);
    if (parts.length !== 2) throw new Error(`${parts.length - 1} matches in ${file} of ${find}`);
    writeFileSync(path, parts.join(replace));
  }
}

export const loadPatched = (patches: readonly Patch[]): Promise<Cores> =>
  loadChanged((folder) => applyPatches(folder, patches));

/** Loads the patched code, with every private field `#name` made the public field `_name`. */
export const loadOpened = (patches: readonly Patch[]): Promise<Cores> =>
  loadChanged((folder) => {
    applyPatches(folder, patches);
    for (const file of readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((name) =>
      name.endsWith('.js'),
    )) {
      const path = join(folder, file);
      writeFileSync(path, readFileSync(path, 'utf8').replace(/#(?=[a-z])/g, '_'));
    }
  });
