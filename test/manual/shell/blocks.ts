/**
 * Finds the shell blocks of the manual, and the scripts in this folder that run them.
 * CONTRIBUTING.md explains the rules to authors, under "Code in the manual".
 */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../../harness/root.ts';
import { MANUAL } from '../pages.ts';

/** Where the scripts are. The compiler does not copy them. */
export const SOURCES = join(ROOT, 'test', 'manual', 'shell');

/** Matches the words with which a script names a block, such as `block operating/shards 'machines delete'`. */
export const REFERENCE = /\bblock ([\w./-]+) '([^']+)'/g;

/** Returns the shell blocks of a page, such as `operating/shards`. A block in a list loses its indentation. */
export function blocksOn(page: string): string[] {
  const markdown = MANUAL.get(`${page}.md`) ?? assert.fail(`the manual has no page ${page}`);
  return [...markdown.matchAll(/^( *)```sh\n(.*?)^\1```$/gms)].map(([, indent, text]) =>
    text!.replaceAll(new RegExp(`^${indent}`, 'gm'), ''),
  );
}

/** Returns the shortest shell block of a page that contains `words`. */
export const blockOn = (page: string, words: string): string =>
  blocksOn(page)
    .sort((left, right) => left.length - right.length)
    .find((text) => text.includes(words)) ?? assert.fail(`${page} has no shell block with "${words}"`);

/** The text of each script, by its path, such as `storage/logs.sh`. Every shell script in a subfolder is one, and the Redis engine has one. */
export const SCRIPTS: ReadonlyMap<string, string> = new Map(
  readdirSync(SOURCES, { recursive: true, encoding: 'utf8' })
    .filter((path) => /\/.*\.sh$/.test(path))
    .sort()
    .concat('../../../packages/redis/test/manual/redis.sh')
    .map((path) => [path, readFileSync(join(SOURCES, path), 'utf8')]),
);
