/**
 * A map with a million keys that survives a crash. Every change is appended to a log before it is applied. Now and
 * then the whole map is saved to a snapshot, so that a restart reads the snapshot and only the log after it.
 *
 * Run `node dist/examples/durable-map.js ./map` twice: the first run fills the map, and the second recovers it.
 */
import { DurableLog } from 'scriptorium/journal';

const KEYS = 1_000_000;
const WRITERS = 1000;
const PAIRS_PER_RECORD = 250;
const RECORDS_PER_SNAPSHOT = 900;

type Pair = [key: string, value: number];

const map = new Map<string, number>();
/** The index of the last record that is in the map. */
let appliedIndex = 0;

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
  appliedIndex = log.firstIndex - 1;
  const fromSnapshot = map.size;
  for await (const record of log.read()) {
    apply(record.bytes);
    appliedIndex = record.index;
  }
  console.log(`${fromSnapshot} keys from the snapshot, ${map.size - fromSnapshot} from the log`);
}

/** Resolves when the pairs are on the disk and in the map. Any number of callers may call this at the same time. */
async function set(log: DurableLog, pairs: Pair[]): Promise<void> {
  const bytes = encode(pairs);
  const index = await log.append(bytes);
  // Appends resolve in the order of the log, so the map changes in that order too.
  apply(bytes);
  appliedIndex = index;
  if (index % RECORDS_PER_SNAPSHOT === 0) await saveSnapshot(log);
}

/** A snapshot that fails loses nothing, because the log keeps its records. So it must not make a write fail. */
async function saveSnapshot(log: DurableLog): Promise<void> {
  try {
    // The snapshot is written from a copy, so other writes may change the map meanwhile.
    await log.saveSnapshot(() => ({ index: appliedIndex, pieces: inPieces([...map]), immutable: true }));
  } catch (error) {
    console.error('the snapshot was not saved', error);
  }
}

/** Sets the keys of one writer, unless an earlier run has set them. */
async function write(log: DurableLog, writer: number): Promise<void> {
  for (let first = writer * PAIRS_PER_RECORD; first < KEYS; first += WRITERS * PAIRS_PER_RECORD) {
    if (map.has(`key ${first}`)) continue;
    const pairs: Pair[] = [];
    for (let offset = 0; offset < PAIRS_PER_RECORD; offset++) {
      pairs.push([`key ${first + offset}`, offset]);
    }
    await set(log, pairs);
  }
}

const directory = process.argv[2] ?? './map';
await using log = await DurableLog.open({ directory, create: true });
await recover(log);

await Promise.all(Array.from({ length: WRITERS }, (_, writer) => write(log, writer)));
console.log(`${map.size} keys, the last is ${map.get(`key ${KEYS - 1}`)}`);
