/**
 * Makes garbage in a state machine, and then lets its state grow until the memory counts as full. Prints the share of
 * the heap after the garbage, and the heap's limit. The arguments are flags that are passed to V8 at run time.
 */
import { setFlagsFromString } from 'node:v8';
import { FULL_SHARE } from '../../../src/core/limits.ts';
import { MachineHost } from '../../../src/node/machine/host.ts';
import { EntryWriter } from '../../../src/wire/batch/entries.ts';

const TEXT = 'x'.repeat(64 * 1024);

for (const flag of process.argv.slice(2)) setFlagsFromString(`--${flag}`);
const host = await MachineHost.start({ module: new URL('./machines/keeper.js', import.meta.url) });
let index = 0;

async function apply(command: string): Promise<void> {
  const writer = new EntryWriter();
  writer.append(Buffer.from(command));
  await host.apply([{ firstIndex: ++index, term: 1, timestampMillis: 1, wantsResults: false, ...writer.take() }]);
}

for (let count = 1; count <= 2000; count++) await apply(count % 100 === 0 ? 'drop' : TEXT);
await host.collectGarbage();
const emptyShare = host.memory?.share;
while ((host.memory?.share ?? 0) < FULL_SHARE) await apply(TEXT);
console.log(JSON.stringify({ emptyShare, limitMebibytes: (host.memory?.limitBytes ?? 0) / 2 ** 20 }));
await host.stop();
