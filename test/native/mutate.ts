/** Compiles the rule of the fast path with a bug in it, and links it to the objects of the real addon. */
import assert from 'node:assert/strict';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { runCommand } from '../../src/tools/cluster/command.ts';
import { ROOT } from '../harness/root.ts';

export interface RulePatch {
  readonly find: string;
  readonly replace: string;
}

/** An assertion could stop a planted bug before a test sees it, and nothing would then show that the test works. */
const WITHOUT_ASSERTIONS = `#include "base/assert.h"
#undef SCRIPTORIUM_ASSERT
#define SCRIPTORIUM_ASSERT(condition, invariant) void()
`;

/** Returns the source of the fast path with the patch applied and its assertions switched off. */
export function ruleWith({ find, replace }: RulePatch): string {
  const parts = readFileSync(join(ROOT, 'native/link/fast_path.cc'), 'utf8').split(find);
  assert.equal(parts.length, 2, find);
  return WITHOUT_ASSERTIONS + parts.join(replace);
}

export const objectsOf = (...names: readonly string[]): string[] =>
  names.map((name) => join(ROOT, 'build/Release/obj.target/scriptorium/native', `${name}.o`));

export async function compile(...given: readonly string[]): Promise<void> {
  const { nodedir } = JSON.parse(
    readFileSync(join(ROOT, 'build/config.gypi'), 'utf8').replace(/^#.*$/gm, ''),
  ).variables;
  const headers = [join(ROOT, 'native'), join(nodedir, 'include/node'), join(ROOT, 'node_modules/node-addon-api')];
  const flags = ['-std=c++20', '-fPIC', '-DNAPI_DISABLE_CPP_EXCEPTIONS', ...headers.map((path) => `-I${path}`)];
  const { code, stderr } = await runCommand(process.env.CXX ?? 'c++', ...given, ...flags);
  assert.equal(code, 0, stderr);
}

/** Builds the whole addon in `folder`, and returns its path. */
export async function addonWith(patch: RulePatch, folder: string): Promise<string> {
  mkdirSync(join(folder, 'link'));
  writeFileSync(join(folder, 'link/fast_path.cc'), ruleWith(patch));
  const objects = objectsOf(
    'units/addon',
    'units/formats',
    'units/journal',
    'units/reads',
    'addon/addon_values',
    'addon/tcp_counts',
  );
  const addon = join(folder, 'scriptorium.node');
  await compile('-shared', `-I${folder}`, join(ROOT, 'native/units/link.cc'), ...objects, '-o', addon);
  return addon;
}
