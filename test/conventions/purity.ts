/**
 * Finds the places where a source tree reads a clock or draws a random number, and where the core uses anything outside
 * itself. The simulators replace time and randomness in one place each, so a run is repeatable only if no other file
 * uses them. Comments and strings are blanked first, so that they can neither hide a violation nor fake one.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { blankCommentsAndStrings } from './scan.ts';

/** The files that may read a clock: the servers' clock, the addon that it reads, and the clock of typed machines. */
const CLOCK_FILES: readonly string[] = [
  'base/clock.ts',
  'base/addon/addon.ts',
  'base/addon/portable.ts',
  'apps/typed/guards/clock.ts',
];
const RANDOM_FILES: readonly string[] = ['base/random.ts'];
/** Tools and browsers watch or disturb real processes from outside, so they may read clocks and draw random numbers. */
const OUTSIDE_OF_SERVERS: readonly string[] = ['tools/', 'ops/web/browser/'];

const CLOCK = /\bDate\s*\.\s*now\b|\bnew\s+Date\s*\(\s*\)|\bperformance\s*\.\s*now\b|\bhrtime\b|\bbootMillis\b/;
const RANDOMNESS = /\bMath\s*\.\s*random\b|\brandom(Bytes|UUID|Fill|FillSync|Int)\b|\bgetRandomValues\b/;

const IMPURE: readonly (readonly [RegExp, string])[] = [
  [/\bDate\b/, 'Date'],
  [/\bMath\s*\.\s*random\b/, 'Math.random'],
  [/\bperformance\b/, 'performance'],
  [/\b(setTimeout|setInterval|setImmediate|queueMicrotask)\b/, 'a timer'],
  [/\b(async|await|Promise)\b/, 'a promise'],
  [/\b(process|globalThis|console|Buffer|crypto)\b/, 'a global of the runtime'],
];

function* breachesOf(path: string, code: string): Generator<string> {
  if (path.startsWith('core/'))
    for (const [pattern, name] of IMPURE) if (pattern.test(code)) yield `${path}: the core uses ${name}`;
  if (OUTSIDE_OF_SERVERS.some((folder) => path.startsWith(folder))) return;
  if (CLOCK.test(code) && !CLOCK_FILES.includes(path)) yield `${path}: reads a clock`;
  if (RANDOMNESS.test(code) && !RANDOM_FILES.includes(path)) yield `${path}: draws a random number`;
}

/** Returns each violation in a tree that is laid out like src/, as one line `file: what`. */
export function checkPurity(root: string): string[] {
  return readdirSync(root, { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.ts'))
    .sort()
    .flatMap((path) => [...breachesOf(path, blankCommentsAndStrings(readFileSync(join(root, path), 'utf8')))]);
}
