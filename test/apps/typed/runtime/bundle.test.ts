/** Tests what identifies the code of a typed state machine, by bundling small modules and loading them. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { TYPED_COMMAND, TYPED_QUERY } from '../../../../src/apps/typed/format/calls.ts';
import { MACHINE_RUNTIME } from '../../../../src/apps/typed/runtime/bundle.ts';
import { bundleModule } from '../../../../src/node/machine/bundle.ts';
import { MachineHost } from '../../../../src/node/machine/host.ts';
import { writeTree } from '../../../harness/temporary.ts';

function moduleWith(top: string): URL {
  const source = `import { defineMachine } from 'scriptorium/machine';\n${top}
    export default defineMachine({ name: 'm', state: () => ({}), commands: () => ({}) });`;
  return pathToFileURL(join(writeTree({ 'm.mjs': source }), 'm.mjs'));
}

test('the hash of a bundle depends on its code, but not on formatting, comments or the directory', async () => {
  const bundleWith = (top: string) => bundleModule(moduleWith(top));
  const one = await bundleWith("export const fees = { wire: [1, 'a'], of: x => x };");
  const formatted = await bundleWith('\nexport const fees = {\n// why\nwire: [\n1,\n"a",\n],\nof: (x) =>\nx,\n}');
  assert.equal(one.hash, formatted.hash);
  assert.notEqual(one.hash, (await bundleWith("export const fees = { wire: [1, 'a '], of: x => x };")).hash);
});

test('a bundle for another version of the typed runtime is refused', async () => {
  const one = await bundleModule(moduleWith("export const fees = { wire: [1, 'a'], of: x => x };"));
  await assert.rejects(
    MACHINE_RUNTIME.load(one.text.replace(/typed runtime \d+/, 'typed runtime 0'), async () => {}),
    /version 0 of the typed runtime/,
  );
});

test('a module that reads the clock while it loads is refused', async () => {
  const module = moduleWith('export const started = Date.now();');
  await assert.rejects(MachineHost.start({ module }), { message: /Date\.now\(\).*top level.*\(m\.mjs:2\)/ });
});

test('the kinds of commands are distinct, and so are the kinds of queries', () => {
  for (const kinds of [TYPED_COMMAND, TYPED_QUERY].map(Object.values)) assert.deepEqual([...new Set(kinds)], kinds);
});
