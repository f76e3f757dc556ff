/** The pages lead where they say: links and anchors resolve, named paths exist, and the index reaches every page. */

import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { ROOT } from '../harness/root.ts';
import { LAYERS } from './rules.ts';

const INDEX = 'docs/README.md';
const DOCS = readdirSync(join(ROOT, 'docs'), { recursive: true, encoding: 'utf8' }).map((name) => join('docs', name));
const PAGES = [...readdirSync(ROOT), ...DOCS].filter((path) => path.endsWith('.md'));

const exists = (path: string): boolean => existsSync(join(ROOT, path));
const proseOf = (page: string): string => readFileSync(join(ROOT, page), 'utf8').replaceAll(/^ *```.*?^ *```/gms, '');

/** The anchors that GitHub gives to the headings of a page. */
const anchorsOf = (page: string): string[] =>
  [...proseOf(page).matchAll(/^#+ (.*)/gm)].map(([, heading = '']) =>
    heading
      .toLowerCase()
      .replaceAll(/[^\p{L}\p{N}_ -]/gu, '')
      .replaceAll(' ', '-'),
  );

/** The relative links of a page, with paths from the root of the checkout. */
const linksOf = (page: string): { path: string; anchor: string | undefined }[] =>
  [...proseOf(page).matchAll(/\]\((?!\w+:)([^)#\s]*)(?:#([^)\s]*))?\)/g)].map(([, target, anchor]) => ({
    path: target ? join(dirname(page), target) : page,
    anchor,
  }));

test('every relative link and its anchor resolves', () => {
  assert.ok(PAGES.flatMap(linksOf).length > 100, 'the search finds too few links');
  const broken = PAGES.flatMap((page) =>
    linksOf(page)
      .filter(({ path, anchor }) => !exists(path) || (anchor !== undefined && !anchorsOf(path).includes(anchor)))
      .map(({ path, anchor }) => `${page}: ${path}#${anchor ?? ''}`),
  );
  assert.deepEqual(broken, []);
});

test('every path of the checkout in backticks exists, except in the changelog', () => {
  const missing = PAGES.filter((page) => page !== 'CHANGELOG.md').flatMap((page) =>
    [...proseOf(page).matchAll(/`((?:src|native|test|bench|scripts|examples|docs|\.ci|\.github)\/[\w./-]*)[` ]/g)]
      .filter(([, path = '']) => !exists(path))
      .map(([, path]) => `${page}: ${path}`),
  );
  assert.deepEqual(missing, []);
});

test('the index reaches every page', () => {
  const reached = new Set([INDEX]);
  for (const page of reached) for (const { path } of linksOf(page)) if (PAGES.includes(path)) reached.add(path);
  assert.deepEqual(
    DOCS.filter((path) => path.endsWith('.md') && !reached.has(path)),
    [],
  );
});

test('the code map lists the layers in their order', () => {
  const rows = proseOf('docs/internals/code-map.md').matchAll(/^\| `src\/(\w+)`/gm);
  assert.deepEqual(
    [...rows].map(([, folder]) => folder),
    LAYERS,
  );
});
