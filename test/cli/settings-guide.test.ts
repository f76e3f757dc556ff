/** `dev` deploys a settings file as docs/guides/settings.md says. manual/snippets.test.ts runs the programs there. */
import assert from 'node:assert/strict';
import { on } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { compile, programsIn } from './document-programs.ts';
import { startDev, succeed } from './program.ts';

const [shop = ''] = programsIn('docs/guides/settings.md');
const folder = await compile({ 'shop.ts': shop });

test('dev deploys the settings file of a state machine when the file is saved', async () => {
  const file = join(folder, 'prices.json');
  writeFileSync(file, '{ "priceCents": 500 }');
  const machine = ['--machine', join(folder, 'shop.ts'), '--machine-settings', file];
  await using dev = await startDev(join(folder, 'dev'), '--worker-count', '1', ...machine);
  const notes = on(createInterface({ input: dev.child.stderr! }), 'line');
  const says = async (pattern: RegExp): Promise<void> => {
    while (!pattern.test((await notes.next()).value[0]));
  };
  const buy = async () => (await succeed('call', 'buy', '1', '--cluster', dev.clusterFile)).trim();
  assert.equal(await buy(), '500');
  writeFileSync(file, '{ "priceCents": 0 }');
  await says(/the old code goes on serving: .*refuses its settings: priceCents/);
  writeFileSync(file, '{ "priceCents": 700 }');
  await says(/is deployed as saved/);
  assert.equal(await buy(), '1200');
});
