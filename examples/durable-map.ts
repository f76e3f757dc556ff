/**
 * A map with a million keys that survives a crash. Every change is appended to a log before it is applied. Now and
 * then the whole map is saved to a snapshot, so that a restart reads the snapshot and only the log after it.
 *
 * Run `node dist/examples/durable-map.js ./map` twice: the first run fills the map, and the second recovers it.
 */
import { DurableLog } from 'scriptorium/journal';

const KEYS = 1_000_000;
const PAIRS_PER_RECORD = 1000;
const RECORDS_PER_SNAPSHOT = 400;

type Pair = [key: string, value: number];

const map = new Map<string, number>();

function encode(pairs: Pair[]): Uint8Array {
  return Buffer.from(JSON.stringify(pairs));
}

/** Records of the log and pieces of a snapshot have the same format, so this applies both. */
function apply(bytes: Uint8Array): void {
  const pairs: Pair[] = JSON.parse(Buffer.from(bytes).toString());
  for (const [key, value] of pairs) {
    map.set(key, value);
  }
}

function* inPieces(pairs: Pair[]): Generator<Uint8Array> {
  for (let start = 0; start < pairs.length; start += PAIRS_PER_RECORD) {
    yield encode(pairs.slice(start, start + PAIRS_PER_RECORD));
  }
}

async function recover(log: DurableLog): Promise<void> {
  for await (const piece of log.snapshot ?? []) {
    apply(piece);
  }
  const fromSnapshot = map.size;
  for await (const record of log.read()) {
    apply(record.bytes);
  }
  console.log(`${fromSnapshot} keys from the snapshot, ${map.size - fromSnapshot} from the log`);
}

/** Resolves when the pairs are on the disk and in the map. */
async function set(log: DurableLog, pairs: Pair[]): Promise<void> {
  const bytes = encode(pairs);
  const index = await log.append(bytes);
  apply(bytes);
  if (index % RECORDS_PER_SNAPSHOT === 0) {
    // The snapshot is written from a copy, so other writes may change the map meanwhile.
    const copy = [...map];
    await log.saveSnapshot(index, inPieces(copy));
  }
}

const directory = process.argv[2] ?? './map';
await using log = await DurableLog.open({ directory, create: true });
await recover(log);

while (map.size < KEYS) {
  const pairs: Pair[] = [];
  for (let offset = 0; offset < PAIRS_PER_RECORD; offset++) {
    pairs.push([`key ${map.size + offset}`, offset]);
  }
  await set(log, pairs);
}
console.log(`${map.size} keys, the last is ${map.get(`key ${KEYS - 1}`)}`);
