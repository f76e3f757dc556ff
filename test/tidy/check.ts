/**
 * Reads a source tree and returns every breach of the rules in rules.ts as one line `file: what`. Works on text: comments
 * and strings are blanked by a small scanner first, so neither can hide or fake a breach. It must never skip a file it
 * cannot make sense of: such a file is a breach.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join, normalize, relative } from 'node:path';
import { APART, CLOCK_FILES, KERNEL, LAYERS, OUTSIDE_OF_SERVERS, RANDOM_FILES, RIG } from './rules.ts';
import { blankCommentsAndStrings, importedModules } from './scan.ts';

interface SourceFile {
  /** Path under the root, with `/`. */
  readonly path: string;
  readonly text: string;
  /** The text with comments and the contents of strings blanked. */
  readonly code: string;
}

/** Every file under `root` whose name ends in one of `endings`. */
function filesUnder(root: string, endings: readonly string[]): SourceFile[] {
  return readdirSync(root, { withFileTypes: true, recursive: true })
    .filter((entry) => entry.isFile() && endings.some((ending) => entry.name.endsWith(ending)))
    .map((entry) => {
      const path = join(entry.parentPath, entry.name);
      const text = readFileSync(path, 'utf8');
      return { path: relative(root, path), text, code: blankCommentsAndStrings(text) };
    })
    .sort((left, right) => left.path.localeCompare(right.path));
}

const isRelative = (module: string): boolean => module.startsWith('.');
const packageOf = (module: string): string =>
  module
    .split('/')
    .slice(0, module.startsWith('@') ? 2 : 1)
    .join('/');

/** Names of the packages a file imports; those of Node are none. */
const packagesIn = ({ text }: SourceFile): Set<string> => {
  const outside = importedModules(text).filter((module) => !isRelative(module) && !module.startsWith('node:'));
  return new Set(outside.map(packageOf));
};

/** The files of the tree that a file imports, types and `import()` included. */
const importsOf = ({ path, text }: SourceFile): string[] =>
  importedModules(text)
    .filter(isRelative)
    .map((module) => normalize(join(dirname(path), module)));

/** The files directly in src/ offer the applications and the embedded node to users, so they count as that layer. */
const layerOf = (path: string): string => (path.includes('/') ? path.slice(0, path.indexOf('/')) : 'embed');

/** Why the file `from` may not import the file `to`; null if it may. */
function ruleAgainst(from: string, to: string): string | null {
  if (from === RIG.file && RIG.imports.includes(to)) return null;
  if (from.startsWith('apps/') && layerOf(to) === 'ops') return 'an application imports only the kernel';
  if (LAYERS.indexOf(layerOf(to)) > LAYERS.indexOf(layerOf(from)))
    return `${layerOf(from)} may not import ${layerOf(to)}`;
  if (from === 'service.ts' && !KERNEL.includes(layerOf(to))) return 'the seam offers only the kernel';
  if (from.startsWith('core/') && !to.startsWith('core/') && to !== 'base/errors.ts')
    return 'the core imports only the table of errors';
  const apart = APART.find((pair) => pair.every((folder) => [from, to].some((path) => path.startsWith(`${folder}/`))));
  return apart === undefined ? null : `${apart.join(' and ')} may not import each other`;
}

function checkArrows(files: readonly SourceFile[]): string[] {
  return files.flatMap((file) => {
    if (!LAYERS.includes(layerOf(file.path))) return [`${file.path}: ${layerOf(file.path)} is no layer`];
    return importsOf(file).flatMap((target) => {
      const rule = ruleAgainst(file.path, target);
      return rule === null ? [] : [`${file.path}: imports ${target}, but ${rule}`];
    });
  });
}

function circlesIn(arrows: readonly (readonly [string, string])[]): string[] {
  const targets = new Map<string, Set<string>>();
  for (const [from, to] of arrows) if (from !== to) targets.set(from, (targets.get(from) ?? new Set<string>()).add(to));
  const done = new Set<string>();
  const way: string[] = [];
  const visit = (path: string): string[] => {
    const start = way.indexOf(path);
    if (start >= 0) return [`${path}: imports itself, through ${way.slice(start + 1).join(', ')}`];
    if (done.has(path)) return [];
    way.push(path);
    const found = [...(targets.get(path) ?? [])].flatMap(visit);
    way.pop();
    done.add(path);
    return found;
  };
  return [...targets.keys()].flatMap(visit);
}

/** No file, and no folder of a layer, imports itself by way of others: they could not be read one after the other. */
function checkCircles(files: readonly SourceFile[]): string[] {
  const arrows = files.flatMap((file) => importsOf(file).map((target) => [file.path, target] as const));
  const folderOf = (path: string): string => path.split('/', 2).join('/');
  const betweenFolders = arrows
    .filter((ends) => ends.every((path) => path.split('/').length > 2) && layerOf(ends[0]) === layerOf(ends[1]))
    .map(([from, to]) => [folderOf(from), folderOf(to)] as const);
  return [...circlesIn(arrows), ...circlesIn(betweenFolders)];
}

const IMPURE: readonly (readonly [RegExp, string])[] = [
  [/\bDate\b/, 'Date'],
  [/\bMath\s*\.\s*random\b/, 'Math.random'],
  [/\bperformance\b/, 'performance'],
  [/\b(setTimeout|setInterval|setImmediate|queueMicrotask)\b/, 'a timer'],
  [/\b(async|await|Promise)\b/, 'a promise'],
  [/\b(process|globalThis|console|Buffer|crypto)\b/, 'something of the surroundings'],
];

/** The core is pure: it imports only itself and knows no time, chance, promise or surroundings. */
function checkPurity(files: readonly SourceFile[]): string[] {
  const breaches: string[] = [];
  for (const file of files.filter(({ path }) => path.startsWith('core/'))) {
    for (const module of importedModules(file.text).filter((name) => !isRelative(name)))
      breaches.push(`${file.path}: the core imports ${module}`);
    for (const [pattern, name] of IMPURE)
      if (pattern.test(file.code)) breaches.push(`${file.path}: the core uses ${name}`);
  }
  return breaches;
}

/** Time and chance come from one file each. */
function checkSources(files: readonly SourceFile[]): string[] {
  const breaches: string[] = [];
  for (const file of files.filter(({ path }) => !OUTSIDE_OF_SERVERS.some((folder) => path.startsWith(folder)))) {
    const usesClock =
      /\bDate\s*\.\s*now\b|\bnew\s+Date\s*\(\s*\)|\bperformance\s*\.\s*now\b|\bhrtime\b|\bbootMillis\b/.test(file.code);
    if (usesClock && !CLOCK_FILES.includes(file.path)) breaches.push(`${file.path}: reads a clock`);
    const usesChance = /\bMath\s*\.\s*random\b|\brandom(Bytes|UUID|Fill|FillSync|Int)\b|\bgetRandomValues\b/.test(
      file.code,
    );
    if (usesChance && !RANDOM_FILES.includes(file.path)) breaches.push(`${file.path}: asks for chance`);
  }
  return breaches;
}

/** All breaches of a tree of TypeScript sources laid out like src/. */
export function checkSourceTree(root: string): string[] {
  const files = filesUnder(root, ['.ts']);
  return [checkArrows, checkCircles, checkPurity, checkSources].flatMap((check) => check(files));
}

/** Names of the packages that a tree of TypeScript sources imports. */
export const packagesOf = (root: string): Set<string> =>
  new Set(filesUnder(root, ['.ts']).flatMap((file) => [...packagesIn(file)]));

/** Test files without a test: each `*.test.ts` must call `test(` or `it(` at least once. */
export function checkTestFiles(root: string): string[] {
  return filesUnder(root, ['.test.ts'])
    .filter((file) => !/\b(test|it)\s*(\.\s*\w+\s*)?\(/.test(file.code))
    .map((file) => `${file.path}: has no test`);
}
