/** A map with a million keys that recovers from checkpoint and log: `node dist/examples/durable-map.js ./map`, twice. */
import { DurableLog } from 'scriptorium/journal';

type Pairs = [key: string, value: number][];
const encode = (pairs: Pairs): Uint8Array => Buffer.from(JSON.stringify(pairs));
const map = new Map<string, number>();
function apply(bytes: Uint8Array): void {
  for (const [key, value] of JSON.parse(Buffer.from(bytes).toString()) as Pairs) map.set(key, value);
}
function* inPieces(pairs: Pairs): Generator<Uint8Array> {
  for (let at = 0; at < pairs.length; at += 1000) yield encode(pairs.slice(at, at + 1000));
}

await using log = await DurableLog.open({ directory: process.argv[2] ?? './map', create: true });
for await (const piece of log.checkpoint ?? []) apply(piece);
const fromCheckpoint = map.size;
for await (const { bytes } of log.read()) apply(bytes);
console.log(`${fromCheckpoint} keys from the checkpoint, ${map.size - fromCheckpoint} from the log`);

async function set(pairs: Pairs): Promise<void> {
  const bytes = encode(pairs);
  const index = await log.append(bytes);
  apply(bytes);
  if (index % 400 === 0) await log.saveCheckpoint(index, inPieces([...map])); // a copy, so other writes may go on
}

while (map.size < 1_000_000) await set(Array.from({ length: 1000 }, (_, at) => [`key ${map.size + at}`, at]));
console.log(`${map.size} keys, the last is ${map.get('key 999999')}`);
