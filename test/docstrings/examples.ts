/**
 * Extracts the `@example` of every docstring in src/, and turns it into a function that a test can call.
 *
 * An example is a fragment: it uses names such as `log` or `client` without declaring them. Each such free name must be
 * an export of the package, a global, or a name that the test gives. journal.test.ts runs the examples of src/storage,
 * and cluster.test.ts runs all others. So a new example runs without further work, or fails and says which name it lacks.
 */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { parse } from 'acorn';
import { transform } from 'esbuild';
import { analyze } from 'eslint-scope';
import { ROOT } from '../harness/root.ts';

export interface Example {
  /** The file's path in src/. */
  readonly file: string;
  /** The file, and the declaration that the docstring belongs to, as in `storage/sublog.ts append`. */
  readonly name: string;
  readonly code: string;
}

const DOCSTRING = /\/\*\*((?:(?!\*\/).)*)\*\/\s*([^\n]*)/gs;
const EXAMPLE = /\* @example\b(.*?)(?=\* @[a-z]|$)/gs;
const MODIFIERS = /\b(?:export|declare|static|async|function|const|class|interface|type|readonly|get)\*? /g;

function examplesIn(file: string): Example[] {
  const source = readFileSync(join(ROOT, 'src', file), 'utf8');
  const examples = [...source.matchAll(DOCSTRING)].flatMap(([, text, declaration]) =>
    [...text!.matchAll(EXAMPLE)].map(([, code]) => ({
      file,
      name: `${file} ${/\w+/.exec(declaration!.replace(MODIFIERS, ''))}`,
      code: code!.replace(/^ *\*/gm, '').trim(),
    })),
  );
  assert.equal(examples.length, source.match(/@example\s/g)?.length ?? 0, `an @example in ${file} must begin a line`);
  return examples;
}

const ALL = readdirSync(join(ROOT, 'src'), { recursive: true, encoding: 'utf8' })
  .filter((file) => file.endsWith('.ts'))
  .sort()
  .flatMap(examplesIn);

export const JOURNAL_EXAMPLES = ALL.filter(({ file }) => /^(storage\/|base\/call-window)/.test(file));
export const CLUSTER_EXAMPLES = ALL.filter((example) => !JOURNAL_EXAMPLES.includes(example));

/** Fails if a test has special rules for an example that no longer exists. */
export function assertExist(names: readonly string[]): void {
  for (const name of names)
    assert.ok(
      ALL.some((example) => example.name === name),
      `there is no example "${name}"`,
    );
}

export interface Program {
  /** The free names that the caller must give. */
  readonly names: readonly string[];
  run(given: Readonly<Record<string, unknown>>): Promise<void>;
}

/** Returns the names that a module uses without declaring them. */
function freeNamesIn(javascript: string): string[] {
  const tree = parse(javascript, { ecmaVersion: 'latest', sourceType: 'module', ranges: true });
  const { globalScope } = analyze(tree as never, { ecmaVersion: 2022, sourceType: 'module' });
  return [...new Set(globalScope!.through.map(({ identifier }) => identifier.name))];
}

const toJavaScript = async (code: string, target: string): Promise<string> =>
  (await transform(code, { loader: 'ts', target, format: 'esm' })).code;

let programs = 0;

/**
 * Saves an example as a module in `folder`, and loads it. `known` are the names that the test can give. `where` tells
 * the author of an example where to add another name.
 */
export async function load({ name, code }: Example, folder: string, known: object, where: string): Promise<Program> {
  const body = code.replace('export default', 'return');
  const free = freeNamesIn(await toJavaScript(`export default async () => {\n${body}\n};`, 'esnext'));
  const missing = free.filter((each) => !Object.hasOwn(known, each) && !(each in globalThis));
  assert.ok(
    missing.length === 0,
    `The example of ${name} cannot run, because nothing gives it ${missing.join(' and ')}. ` +
      `Add each such name to ${where}, and declare its type in test/cli/api-pages.test.ts.`,
  );
  const names = free.filter((each) => Object.hasOwn(known, each));
  const path = resolve(folder, `example-${++programs}.mjs`);
  writeFileSync(path, await toJavaScript(`export default async ({ ${names} }) => {\n${body}\n};`, 'node20'));
  return { names, run: (await import(pathToFileURL(path).href)).default };
}

/** True for an example that prints in a loop. If it prints nothing, the loop's body was never tested. */
export const printsInLoop = ({ code }: Example): boolean => /\bfor\b.*console\.log/s.test(code);
