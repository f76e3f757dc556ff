/**
 * `npm run bench -- freeze [ENTRIES]` takes snapshots of the frozen tables of the built-in state machines, in this
 * process and without a cluster. Each table gets ENTRIES entries (default 1,000,000), and the named logs get a tenth as
 * many logs. After the first snapshot, 100 entries are changed.
 *
 * It prints the time of `freeze`, of the first snapshot and of its steps. The results are the ratios of the second
 * snapshot to the first, in time and in encoded bytes.
 */

import { hash } from 'node:crypto';
import { Values } from '../src/apps/kv/values.ts';
import { OPERATION } from '../src/apps/logs/format/operations.ts';
import { LogTable } from '../src/apps/logs/state/table.ts';
import { OUTCOME } from '../src/apps/typed/format/calls.ts';
import { KeyTable } from '../src/apps/typed/keys/table.ts';
import { TimerTable } from '../src/apps/typed/timers/table.ts';
import { formatBytes, formatCount } from '../src/base/format.ts';
import { Entry } from '../src/node/machine/entry.ts';
import type { FrozenPiece, FrozenState } from '../src/node/machine/frozen-state.ts';
import { sumOf, timed } from './timing.ts';

const CHANGES = 100;
const NOW_MILLIS = 1_800_000_000_000;
const BYTES = Buffer.alloc(60, 'x');

const entries = Number(process.argv[2] ?? 1_000_000);
if (!(entries >= 10 * CHANGES)) throw new Error(`give at least ${10 * CHANGES} ENTRIES`);

interface Table {
  readonly count: number;
  /** Creates or changes the entry with this number. */
  write(number: number): void;
  freeze(): FrozenState;
}

const TABLES: Record<string, () => Table> = {
  'idempotency keys'() {
    const table = new KeyTable({ maxKeys: 8_000_000, maxBytes: 2 ** 31 });
    const lifetime = { windowMillis: 60_000, keepMillis: 60_000 };
    let keys = 0;
    const write = (): void => {
      const id = hash('sha256', `${keys++}`, 'binary');
      const key = { scope: '', command: 'order', lifetime, id, fingerprint: id };
      table.add(key, { status: OUTCOME.refused, value: BYTES }, NOW_MILLIS);
    };
    return { count: entries, write, freeze: () => table.freeze() };
  },
  timers() {
    const table = new TimerTable();
    const write = (number: number): void => {
      table.after(NOW_MILLIS, number, 'remind', BYTES.subarray(0, 12), `order-${number}`);
      table.commit();
    };
    return { count: entries, write, freeze: () => table.freeze() };
  },
  'keys of the key-value store'() {
    const values = new Values();
    return {
      count: entries,
      write: (number) => values.set(`key-${number}`, `${number}`),
      freeze: () => values.freeze(),
    };
  },
  'named logs'() {
    const table = new LogTable();
    let index = 0;
    const append = { kind: OPERATION.append, fence: 0, at: 0, cursor: null, records: [BYTES] };
    const write = (number: number) =>
      table.apply({ ...append, log: `log-${number}` }, new Entry(++index, 1, NOW_MILLIS));
    return { count: entries / 10, write, freeze: () => table.freeze() as FrozenState };
  },
};

/** Reads the pieces that are not in `known`, as a worker does. */
function takeSnapshot(table: Table, known: WeakSet<FrozenPiece>) {
  const { millis: freezeMillis, result: frozen } = timed(() => table.freeze());
  const pieces = frozen.pieces()[Symbol.iterator]();
  let bytes = 0;
  /** Returns false after the last piece. */
  const takeStep = (): boolean => {
    const { done, value: piece } = pieces.next();
    if (done) return false;
    if (!known.has(piece)) bytes += piece.bytes().length;
    known.add(piece);
    return true;
  };
  const steps: number[] = [];
  for (let step = timed(takeStep); step.result; step = timed(takeStep)) steps.push(step.millis);
  frozen.release();
  return { freezeMillis, millis: freezeMillis + sumOf(steps), bytes, steps: steps.sort((one, other) => one - other) };
}

for (const [name, create] of Object.entries(TABLES)) {
  const table = create();
  const known = new WeakSet<FrozenPiece>();
  for (let number = 0; number < table.count; number++) table.write(number);
  const first = takeSnapshot(table, known);
  for (let change = 0; change < CHANGES; change++) table.write(Math.floor((change * table.count) / CHANGES));
  const second = takeSnapshot(table, known);
  const stepMillis = (share: number): string => first.steps[Math.floor(share * (first.steps.length - 1))]!.toFixed(2);
  console.log(
    `${formatCount(table.count)} ${name}: freeze ${first.freezeMillis.toFixed(1)} ms; ` +
      `first snapshot ${first.millis.toFixed(0)} ms, ${formatBytes(first.bytes)} in ${formatCount(first.steps.length)} steps ` +
      `(p50 ${stepMillis(0.5)} ms, p99 ${stepMillis(0.99)} ms); second snapshot ` +
      `${(second.millis / first.millis).toFixed(3)} × the time, ${(second.bytes / first.bytes).toFixed(3)} × the bytes`,
  );
}
