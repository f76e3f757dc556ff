/** The hash of a typed state machine covers all that its results depend on. */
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

test('neither formatting nor comments nor the directory make other code', async () => {
  const bundleWith = (top: string) => bundleModule(moduleWith(top));
  const one = await bundleWith("export const fees = { wire: [1, 'a'], of: x => x };");
  const formatted = await bundleWith('\nexport const fees = {\n// why\nwire: [\n1,\n"a",\n],\nof: (x) =>\nx,\n}');
  assert.equal(one.hash, formatted.hash);
  assert.notEqual(one.hash, (await bundleWith("export const fees = { wire: [1, 'a '], of: x => x };")).hash);
  await assert.rejects(
    MACHINE_RUNTIME.load(one.text.replace(/typed runtime \d+/, 'typed runtime 0'), async () => {}),
    /version 0 of the typed runtime/,
  );
});

test('a module that reads the clock while it loads is refused', async () => {
  const module = moduleWith('export const started = Date.now();');
  await assert.rejects(MachineHost.start({ module }), { message: /Date\.now\(\).*top level.*\(m\.mjs:2\)/ });
});

test('no two commands, and no two queries, have the same kind', () => {
  for (const kinds of [TYPED_COMMAND, TYPED_QUERY].map(Object.values)) assert.deepEqual([...new Set(kinds)], kinds);
});
