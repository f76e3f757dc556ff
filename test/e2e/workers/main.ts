/** `npm run bench:workers [PART…]`: measures what it costs that workers keep nothing. Without a name, runs all parts. */
import { join } from 'node:path';
import { boundedDisks } from './bounded-disks.ts';
import { idleLogs } from './idle-logs.ts';
import { largeState } from './large-state.ts';
import { manyWriters } from './many-writers.ts';
import { replacements } from './replacements.ts';
import { swaps } from './swaps.ts';

const PARTS = new Map(
  Object.entries({
    replacements,
    swaps,
    writers: manyWriters,
    idle: idleLogs,
    bytes: () => largeState(join(import.meta.dirname, 'byte-store.js')),
    state: () => largeState(),
    disks: boundedDisks,
  }),
);

const named = process.argv.slice(2);
for (const name of named.length > 0 ? named : PARTS.keys()) {
  const part = PARTS.get(name);
  if (part === undefined) throw new Error(`the parts are ${[...PARTS.keys()].join(', ')}`);
  await part();
}
