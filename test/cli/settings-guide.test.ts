/** `dev` deploys a settings file as docs/guides/settings.md says. manual/snippets.test.ts runs the programs there. */
import assert from 'node:assert/strict';
import { on, once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { reservePortBlock } from '../../src/net/free-ports.ts';
import { compile, programsIn } from './document-programs.ts';
import { firstLine, start, succeed } from './program.ts';

const [shop = ''] = programsIn('docs/guides/settings.md');
const folder = await compile({ 'shop.ts': shop });

test('dev deploys the settings file of a state machine when the file is saved', async (context) => {
  const file = join(folder, 'prices.json');
  writeFileSync(file, '{ "priceCents": 500 }');
  const size = ['--scribe-count', '1', '--worker-count', '1', '--base-port', String(await reservePortBlock())];
  const machine = ['--machine', join(folder, 'shop.ts'), '--machine-settings', file];
  const dev = start('dev', '--dir', join(folder, 'dev'), ...machine, ...size);
  const closed = once(dev, 'close');
  context.after(() => dev.kill('SIGTERM') && closed);
  const notes = on(createInterface({ input: dev.stderr! }), 'line');
  const says = async (pattern: RegExp): Promise<void> => {
    while (!pattern.test((await notes.next()).value[0]));
  };
  const buy = async () => (await succeed('call', 'buy', '1', '--cluster', join(folder, 'dev', 'cluster.json'))).trim();
  await firstLine(dev);
  assert.equal(await buy(), '500');
  writeFileSync(file, '{ "priceCents": 0 }');
  await says(/the old code goes on serving: .*refuses its settings: priceCents/);
  writeFileSync(file, '{ "priceCents": 700 }');
  await says(/is deployed as saved/);
  assert.equal(await buy(), '1200');
});
