/**
 * `npm run bench -- chunks [ROUNDS]` measures what storing a snapshot in chunks costs and saves, beside storing the
 * same pieces as one blob. Three scribes run. This process writes in place of a worker, so no state machine runs.
 * Each write includes hashing the new pieces and reading them back.
 */
import { randomBytes } from 'node:crypto';
import { median } from '../src/base/statistics.ts';
import { SnapshotWriter } from '../src/net/rpc/snapshot-writer.ts';
import { type Described, markVerified, readSnapshot, storeSnapshot } from '../src/net/rpc/snapshots.ts';
import { ANYBODY, askStatus } from '../src/net/rpc/status-queries.ts';
import { Cluster } from '../src/tools/cluster/cluster.ts';
import type { Snapshot } from '../src/wire/snapshot.ts';
import { encodeBlocks } from '../src/wire/snapshot-format.ts';
import { hashOfPiece, type PieceHash, unpackHashes } from '../src/wire/snapshot-index.ts';
import { medianRatio, roundsAsked } from './rounds.ts';

/** The state has 64 MiB. */
const PIECES = 16_384;
const PIECE_BYTES = 4096;
const PIECES_AT_ONCE = 256;
const QUORUM = 2;

const rounds = roundsAsked(3);
await Cluster.with({ workers: 1 }, async (cluster) => {
  await cluster.process(cluster.workers[0]!.id).stop();
  const scribes = cluster.scribes.map(({ address }) => address);
  const { configuration, term } = await askStatus(scribes[0]!, ANYBODY);
  let index = 1000;
  const describe = (): Described => ({
    id: { index: ++index, term },
    timestampMillis: Date.now(),
    configuration: { id: { index: 1, term: 1 }, configuration: { scribes: configuration.scribes } },
    machine: 'bench',
    code: null,
  });
  const hashes = new WeakMap<Uint8Array, PieceHash>();
  let state: Uint8Array[] = [];
  let newest!: Snapshot;

  const read = async (): Promise<void> => {
    for await (const _ of readSnapshot(ANYBODY, scribes, newest));
  };
  const mark = () => markVerified(ANYBODY, scribes, QUORUM, newest, { bytes: 0, millis: 0 });
  const writeBlob = async (): Promise<void> => {
    newest = await storeSnapshot(ANYBODY, scribes, QUORUM, describe(), encodeBlocks(state));
    await read();
    await mark();
  };
  const writeChunks = async (): Promise<void> => {
    using writer = await SnapshotWriter.open(ANYBODY, scribes, QUORUM);
    const reusable = unpackHashes(writer.reusable);
    const pieceOf = (bytes: Uint8Array) => {
      const hash = hashes.get(bytes) ?? hashOfPiece(bytes);
      hashes.set(bytes, hash);
      return { hash, bytes: reusable.has(hash) ? null : bytes };
    };
    for (let at = 0; at < PIECES; at += PIECES_AT_ONCE)
      await writer.add(state.slice(at, at + PIECES_AT_ONCE).map(pieceOf));
    newest = await writer.finish(describe());
    await writer.verify();
    await mark();
  };

  /** Each step changes every `nth` piece, if any, and is then timed. `beside` is the step that it is compared with. */
  const steps = [
    { name: 'write one blob', nth: 1, run: writeBlob, beside: 0 },
    { name: 'read one blob', run: read, beside: 1 },
    { name: 'write chunks, all pieces new', run: writeChunks, beside: 0 },
    { name: 'write chunks, 1 % of the pieces new', nth: 100, run: writeChunks, beside: 0 },
    { name: 'write chunks, 20 % of the pieces new', nth: 5, run: writeChunks, beside: 0 },
    { name: 'read those chunks', run: read, beside: 1 },
  ].map((step) => ({ ...step, millis: [] as number[] }));
  for (let round = 0; round < rounds; round++)
    for (const { nth, run, millis } of steps) {
      state = Array.from({ length: PIECES }, (_, at) =>
        nth && at % nth === 0 ? randomBytes(PIECE_BYTES) : state[at]!,
      );
      const since = performance.now();
      await run();
      millis.push(performance.now() - since);
    }
  for (const { name, millis, beside } of steps) {
    const ratio = medianRatio(millis, steps[beside]!.millis).toFixed(2);
    console.log(`${name}: ${median(millis)!.toFixed(0)} ms, ${ratio} × "${steps[beside]!.name}"`);
  }
});
