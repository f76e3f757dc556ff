/**
 * `npm run bench -- store [ENTRIES]` measures the value store of typed machines with a Map of many small objects (a
 * million by default), beside a plain Map and `v8.serialize`. There is no log and no disk, so nothing hides the store's
 * own cost. Exits with 1 if a target is missed.
 */

import assert from 'node:assert/strict';
import { setImmediate } from 'node:timers/promises';
import { deserialize, getHeapStatistics, serialize } from 'node:v8';
import { Store } from '../src/apps/typed/values/index.ts';
import type { FrozenPiece } from '../src/node/machine/frozen-state.ts';
import { collectInThread } from '../src/node/machine/memory/collect-garbage.ts';
import { timed } from './timing.ts';

const entries = Number(process.argv[2] ?? 1_000_000);
const ENTRIES_PER_COMMAND = 1000;
/** So many entries, drawn from all over the Map, are changed between the two snapshots. */
const CHANGED_ENTRIES = 100;

type Accounts = Map<string, { owner: string; balance: number }>;

function open(accounts: Accounts, from: number): void {
  for (let number = from; number < Math.min(entries, from + ENTRIES_PER_COMMAND); number++)
    accounts.set(`account-${number}`, { owner: `owner-${number}`, balance: number });
}

function total(accounts: Accounts): number {
  let sum = 0;
  for (const { balance } of accounts.values()) sum += balance;
  return sum;
}

function liveMebibytes(): number {
  collectInThread();
  const { used_heap_size: objects, external_memory: buffers } = getHeapStatistics();
  return (objects + buffers) / 2 ** 20;
}

const emptyMebibytes = liveMebibytes();

function measurePlain() {
  const accounts: Accounts = new Map();
  for (let from = 0; from < entries; from += ENTRIES_PER_COMMAND) open(accounts, from);
  const mebibytes = liveMebibytes() - emptyMebibytes;
  const scan = timed(() => total(accounts));
  const write = timed(() => serialize(accounts));
  return { mebibytes, scan, writeMillis: write.millis, readMillis: timed(() => deserialize(write.result)).millis };
}

/** Takes a snapshot as a worker does: it asks only for the bytes of pieces that are not in `known`. */
function snapshotOf(store: Store, known: Map<FrozenPiece, Uint8Array>): Uint8Array[] {
  const frozen = store.freeze();
  const pieces = Array.from(frozen.pieces(), (piece) => {
    if (!known.has(piece)) known.set(piece, new Uint8Array(piece.bytes()));
    return known.get(piece)!;
  });
  frozen.release();
  return pieces;
}

function report(what: string, ours: number, base: number, unit: string, baseName: string, target?: number): void {
  const ratio = ours / base;
  const isMissed = target !== undefined && ratio > target;
  const goal = target === undefined ? '' : ` (target: at most ${target})${isMissed ? ': MISSED' : ''}`;
  console.log(`${what}: ${ours.toFixed(0)} ${unit}, ${ratio.toFixed(2)} × ${baseName}${goal}`);
  if (isMissed) process.exitCode = 1;
}

const plain = measurePlain();
await setImmediate(); // Until this turn ends, V8 may hold on to the plain Map.
const store = new Store<Accounts>(new Map());
for (let from = 0; from < entries; from += ENTRIES_PER_COMMAND) store.transact((accounts) => open(accounts, from));
report('live memory', liveMebibytes() - emptyMebibytes, plain.mebibytes, 'MiB', 'a plain Map', 2);

const scan = timed(() => store.view(total));
assert.equal(scan.result, plain.scan.result);
report('a query that sums all entries', scan.millis, plain.scan.millis, 'ms', 'the plain loop', 4);

const known = new Map<FrozenPiece, Uint8Array>();
const first = timed(() => snapshotOf(store, known));
report('first snapshot', first.millis, plain.writeMillis, 'ms', 'v8.serialize', 4);

for (let count = 0; count < CHANGED_ENTRIES; count++)
  store.transact((accounts) => accounts.get(`account-${Math.floor((count * entries) / CHANGED_ENTRIES)}`)!.balance++);
const second = timed(() => snapshotOf(store, known));
report(`second snapshot, after ${CHANGED_ENTRIES} changes`, second.millis, first.millis, 'ms', 'the first', 0.25);

const restore = timed(() => Store.restore<Accounts>(second.result));
report('restore', restore.millis, plain.readMillis, 'ms', 'v8.deserialize', 1.5);

const coldScan = timed(() => restore.result.view(total));
assert.equal(coldScan.result, scan.result + CHANGED_ENTRIES);
report('the first such query after the restore', coldScan.millis, plain.readMillis, 'ms', 'v8.deserialize');
