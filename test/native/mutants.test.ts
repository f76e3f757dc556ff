/**
 * Plants bugs in the fast path, and checks that test/node/scribe/fast-path.test.ts catches each of them. That test
 * compares a scribe that uses the fast path with a scribe that does not.
 */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { before, test } from 'node:test';
import { runCommand } from '../../src/tools/cluster/command.ts';
import { ROOT } from '../harness/root.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { compile, objectsOf, type RulePatch, ruleWith } from './mutate.ts';

const COMPARISON = join(ROOT, 'dist/test/node/scribe/fast-path.test.js');
const OBJECTS = objectsOf('addon/addon_values', 'units/formats', 'units/journal');
const ENTRY = `#include "${ROOT}/test/sim/engine/fast_path_rule.h"
Napi::Object Initialize(Napi::Env env, Napi::Object exports) {
  exports["FastPathRule"] = scriptorium::sim::FastPathRule::Define(env);
  return exports;
}
NODE_API_MODULE(rule, Initialize)`;

const MUTANTS = [
  ['an answer before the sync', 'const uint64_t durable = finished_.tail;', 'const uint64_t durable = state_.tail;'],
  ['a gap before an append', 'number_at(kPrevIndex) != state_.tail ||', ''],
  ['a commit index beyond the log', 'std::min(contact_->commit, *tail)', 'contact_->commit'],
] as const;

const folder = temporaryDirectory();

/** Runs the comparison after `preload`. Returns true if it ran, and failed. */
async function failsAfter(preload: string): Promise<boolean> {
  const flag = `data:text/javascript,${encodeURIComponent(preload)}`;
  const { code, stdout, stderr } = await runCommand(
    process.execPath,
    '--test-reporter=tap',
    '--import',
    flag,
    COMPARISON,
  );
  const hasFailed = /^# fail 1$/m.test(stdout);
  assert.equal(code !== 0, hasFailed, stdout + stderr);
  return hasFailed;
}

async function failsWith(patch: RulePatch): Promise<boolean> {
  const source = join(folder, 'rule.cc');
  const addon = join(folder, 'rule.node');
  writeFileSync(source, ruleWith(patch));
  await compile('-shared', source, join(folder, 'entry.o'), ...OBJECTS, '-o', addon);
  return await failsAfter(`process.env.FAST_PATH_RULE = ${JSON.stringify(addon)}`);
}

before(async () => {
  writeFileSync(join(folder, 'entry.cc'), ENTRY);
  await compile('-c', join(folder, 'entry.cc'), '-o', join(folder, 'entry.o'));
});

test('the comparison passes when the fast path has no planted bug', async () => {
  const [, find] = MUTANTS[0];
  assert.equal(await failsWith({ find, replace: find }), false);
});

for (const [name, find, replace] of MUTANTS)
  test(`the comparison catches ${name}`, async () => assert.ok(await failsWith({ find, replace })));

test('the comparison catches an append after a newer vote, caused by a grant that is not revoked', async () => {
  const hook = `export async function load(url, context, next) {
    const loaded = await next(url, context);
    // The comparison must catch the bug without the help of the driver's assertions.
    if (url.endsWith('core/assert.js')) return { ...loaded, source: String(loaded.source).replace('!condition', 'false') };
    if (!url.endsWith('node/scribe/driver.js')) return loaded;
    const find = /this.#revoke\\(\\);(\\s+let allowed)/;
    const replace = "if (!/ote$/.test(event.message?.kind)) this.#revoke(); else this.#renew();$1";
    return { ...loaded, source: String(loaded.source).replace(find, replace) };
  }`;
  const url = `data:text/javascript,${encodeURIComponent(hook)}`;
  assert.ok(await failsAfter(`import { register } from 'node:module'; register(${JSON.stringify(url)});`));
});
