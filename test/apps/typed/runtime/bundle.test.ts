/** The hash of a typed state machine covers all that its results depend on. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { MACHINE_RUNTIME } from '../../../../src/apps/typed/runtime/bundle.ts';
import { bundleModule } from '../../../../src/node/machine/bundle.ts';
import { MachineHost } from '../../../../src/node/machine/host.ts';
import { writeTree } from '../../../harness/temporary.ts';

function moduleWith(top: string): URL {
  const source = `import { defineMachine } from 'scriptorium/machine';\n${top}
    export default defineMachine({ name: 'm', state: () => ({}), commands: () => ({}) });`;
  return pathToFileURL(join(writeTree({ 'm.mjs': source }), 'm.mjs'));
}

test('errors name lines, so code that has moved to other lines is other code; its directory does not count', async () => {
  const bundleWith = (top: string) => bundleModule(moduleWith(top));
  const [one, elsewhere, moved] = [await bundleWith(''), await bundleWith(''), await bundleWith('\n')];
  assert.equal(one.hash, elsewhere.hash);
  assert.notEqual(one.hash, moved.hash);
  await assert.rejects(
    MACHINE_RUNTIME.load(one.text.replace(/typed runtime \d+/, 'typed runtime 0'), async () => {}),
    /version 0 of the typed runtime/,
  );
});

test('a module that reads the clock while it loads is refused', async () => {
  const module = moduleWith('export const started = Date.now();');
  await assert.rejects(MachineHost.start({ module }), { message: /Date\.now\(\).*top level.*\(m\.mjs:2\)/ });
});
