/** Checks that a test runs every shell command of the manual, or that this file says why none does. */
import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { ROOT } from '../../harness/root.ts';
import { MANUAL } from '../pages.ts';
import { blockOn, blocksOn, REFERENCE, SCRIPTS } from './blocks.ts';

/** The pages that another test follows from their first command to their last. */
const FOLLOWED_BY = {
  tutorial: 'e2e/install.test.ts',
  'guides/http-streams': 'cli/http-guide.test.ts',
  'guides/new-code': 'manual/deploy-guide.test.ts',
  'guides/several-hosts': 'e2e/hosts/hosts.test.ts',
  'guides/three-vms': 'e2e/fleet/guide.ts',
};

/** The tests that run single blocks, which they name in calls of `blockOn`. */
const CALLERS = ['e2e/fleet/guide.ts', 'e2e/install.test.ts', 'embed/process-managers.test.ts'];
const CALL = /blockOn\('([^']+)', '([^']+)'\)/g;

/** Each pattern matches blocks that no test runs as they are printed. */
const NOT_RUN: Readonly<Record<string, RegExp>> = {
  'needs Docker or Kubernetes': /\b(docker|kubectl) |^npm ci$/m,
  'needs systemd, or changes the whole host': /\b(systemctl|timedatectl|useradd) /,
  'needs a privilege that root lacks in many containers': /\b(dmesg|ulimit) /,
  'compiles the addon once more, which takes minutes': /^npm (pack|run compile)\b/,
  'needs a person who cuts the power': /stress power-|ssh vm1 sync/,
};

/** Returns the commands of a block. Many pages repeat a command, and one run of it is enough. */
const commandsOf = (block: string): string[] =>
  block
    .replaceAll('\\\n', '')
    .split('\n')
    .map((line) => line.replace(/ #.*/, '').replace(/^npx /, '').trim());

const scripts = [...SCRIPTS.values()].join('\n');
const callers = CALLERS.map((file) => readFileSync(join(ROOT, 'test', file), 'utf8')).join('\n');
const named = [...scripts.matchAll(REFERENCE), ...callers.matchAll(CALL)].map(([, page, words]) =>
  blockOn(page!, words!),
);
const run = new Set([...named, ...Object.keys(FOLLOWED_BY).flatMap(blocksOn)].flatMap(commandsOf));
const all = [...MANUAL.keys()].flatMap((path) => blocksOn(path.replace(/\.md$/, '')).map((text) => ({ path, text })));
const left = all.filter(({ text }) => !commandsOf(text).every((command) => run.has(command)));

test('every shell block of the manual is run, or has a reason not to be', (context) => {
  context.diagnostic(`${all.length - left.length} of ${all.length} blocks are run`);
  const forgotten = left.filter(({ text }) => !Object.values(NOT_RUN).some((pattern) => pattern.test(text)));
  assert.equal(forgotten.map(({ path, text }) => `${path}: ${text}`).join(''), '');
});

test('every reason and every test that this file names is still in use', () => {
  for (const [reason, pattern] of Object.entries(NOT_RUN))
    assert.ok(
      left.some(({ text }) => pattern.test(text)),
      reason,
    );
  for (const file of Object.values(FOLLOWED_BY)) assert.ok(existsSync(join(ROOT, 'test', file)), file);
});
