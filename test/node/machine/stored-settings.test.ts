/** Tests how settings enter the hash of a bundle, and the form in which scribes and archives store them. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { hashOf, withSettings } from '../../../src/node/machine/code.ts';
import { decodeBundle, encodeBundle } from '../../../src/node/machine/programs/stored-bundle.ts';
import { ROOT } from '../../harness/root.ts';

const CODE = { text: 'export default 1;\n', map: '', packages: [] };
const PRICED = withSettings(CODE, '{"priceCents":500}');
const GOLDEN = JSON.parse(readFileSync(join(ROOT, 'test/golden/bundle-with-settings.json'), 'utf8'));
const stored = (text: string) => ({ meta: new Uint8Array(0), bytes: Buffer.from(text) });

test('a bundle with settings is encoded and decoded as in the golden file', () => {
  const { bytes } = encodeBundle(PRICED, () => '');
  assert.deepEqual({ hash: PRICED.hash, stored: Buffer.from(bytes).toString() }, GOLDEN);
  assert.deepEqual(decodeBundle(stored(GOLDEN.stored), GOLDEN.hash), PRICED);
});

test('a bundle without settings has the hash of its text, and is stored without a field for settings', () => {
  const bare = withSettings(PRICED, undefined);
  assert.equal(bare.hash, hashOf(CODE.text));
  assert.equal(Buffer.from(encodeBundle(bare, () => '').bytes).toString(), JSON.stringify(CODE));
});

test('a stored bundle is rejected if its settings were changed, removed or added', () => {
  assert.equal(decodeBundle(stored(GOLDEN.stored.replace('500', '1')), GOLDEN.hash), null);
  assert.equal(decodeBundle(stored(JSON.stringify(CODE)), GOLDEN.hash), null);
  assert.equal(decodeBundle(stored(GOLDEN.stored), hashOf(CODE.text)), null);
});
