/**
 * Reads the golden vectors in test/golden/wire. There is one `<name>.hex` for each frame, for each kind of batch, and
 * for the manifest and the index of a snapshot, with sixteen bytes per line.
 *
 * Run as a program, this file writes the missing vectors. It never changes an existing vector, because a changed format
 * needs a new protocol.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { MANIFEST } from '../../src/wire/snapshot.ts';
import { BATCHES, CHUNKED_SAMPLE, SAMPLES, SNAPSHOT } from './samples.ts';

/** From dist/test/wire back to the sources. */
const DIRECTORY = fileURLToPath(new URL('../../../test/golden/wire/', import.meta.url));

const pathOf = (name: string): string => `${DIRECTORY}${name}.hex`;

export const readGolden = (name: string): Buffer =>
  Buffer.from(readFileSync(pathOf(name), 'ascii').replaceAll(/\s/g, ''), 'hex');

/** Every golden vector by name, as this build would write it. */
export const currentVectors = (): { name: string; bytes: Uint8Array }[] => [
  ...SAMPLES.map(({ name, frame }) => ({ name, bytes: frame })),
  ...Object.entries(BATCHES).map(([kind, { bytes }]) => ({ name: `batch-${kind}`, bytes })),
  { name: 'snapshot', bytes: MANIFEST.encode(SNAPSHOT) },
  { name: 'snapshot-index', bytes: CHUNKED_SAMPLE.index },
];

function inLines(bytes: Uint8Array): string {
  const pairs = Buffer.from(bytes).toString('hex').match(/../g) ?? [];
  const lines: string[] = [];
  for (let at = 0; at < pairs.length; at += 16) lines.push(pairs.slice(at, at + 16).join(' '));
  return `${lines.join('\n')}\n`;
}

if (process.argv[1] !== undefined && import.meta.url === pathToFileURL(process.argv[1]).href) {
  for (const { name, bytes } of currentVectors()) {
    if (!existsSync(pathOf(name))) writeFileSync(pathOf(name), inLines(bytes));
  }
}
