import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MachineHost } from '../../../src/node/machine/host.ts';
import { encodeEntry } from '../../../src/wire/batch/entries.ts';
import { decodeResults } from '../../../src/wire/results.ts';

test('a counter of bytes counts, and refuses what is no amount', async (t) => {
  const host = await MachineHost.start({ module: new URL('machines/counter.js', import.meta.url) });
  t.after(() => host.stop());
  const commands = ['40', '2', 'two', '-50'].map((text) => Buffer.from(text));
  const batches = commands.map((command, position) => ({
    firstIndex: position + 1,
    term: 1,
    timestampMillis: 0,
    count: 1,
    section: encodeEntry(command),
    wantsResults: true,
  }));
  const results = (await host.apply(batches)).map((section) => decodeResults(section as Uint8Array, 1)[0]);
  assert.deepEqual(
    results.map((result) => Buffer.from(result?.bytes ?? []).toString()),
    ['40', '42', 'Cannot convert two to a BigInt', '-8'],
  );
  const [answer] = await host.read([new Uint8Array(0)]);
  assert.equal(Buffer.from(answer as Uint8Array).toString(), '-8');
});
