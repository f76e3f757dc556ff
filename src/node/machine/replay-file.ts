/**
 * Finds a log entry that ends the whole process, and not only the state machine's thread. V8 does that at some of its
 * limits, and so does the kernel when memory runs out. Every start replays such an entry, so every node would crash for
 * ever, with all its shards. crash-history.ts cannot count these crashes, because its memory ends with the process.
 *
 * So a worker counts them in a small file, which exists from its start until it has been ready for some seconds:
 * 1. If a start finds the file, the previous start has ended early. Any kill can cause that, so it proves nothing.
 * 2. During such a start, the state machine's thread writes the index of each entry into the file before it applies the
 *    entry. An ordinary start and a settled worker never pay for this.
 * 3. If the process has ended in the same entry twice in a row, the next start stops before that entry. The entry is
 *    then a poison entry like any other. The start after that tries the entry again, since its cause may have been fixed.
 *
 * The file is never fsynced, because the page cache outlives a process. It holds no data of the cluster, so all errors
 * are ignored. docs/internals/disk-format.md has its format.
 */
import { closeSync, lstatSync, mkdirSync, openSync, readFileSync, rmSync, writeFileSync, writeSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Index } from '../../core/types.ts';
import { struct, u32, u64 } from '../../wire/codec.ts';

const VERSION = 1;
/**
 * A worker can be ready before the next leader commits the fatal entry, so the file outlasts that moment by this long.
 */
const SETTLE_MILLIS = 10_000;

/**
 * - `applying`: the entry that is being applied now, or 0. The thread overwrites this field alone, so it comes first.
 * - `suspect`: the entry in which the process last ended, or 0.
 */
const REPLAY_RECORD = struct({ applying: u64, suspect: u64, version: u32 });

function ignoringErrors<T>(work: () => T): T | null {
  try {
    return work();
  } catch {
    return null;
  }
}

/** The worker whose file is wanted. `directory` is that of the scribe in the same process, if there is one. */
interface Owner {
  readonly directory?: string | undefined;
  readonly clusterId: string;
  readonly address: string;
  readonly shard?: number | undefined;
}

/**
 * Returns the path of a worker's file; null if there is no safe place for it. A worker without a scribe has no
 * directory, and uses a folder in its systemd runtime directory, or else in the temporary directory. The name of that
 * folder can be guessed, so its owner is checked.
 */
export function replayPathOf({ directory, clusterId, address, shard = 0 }: Owner): string | null {
  const name = shard === 0 ? 'replaying' : `replaying-${shard}`;
  if (directory !== undefined) return join(directory, name);
  return ignoringErrors(() => {
    const user = process.getuid!();
    const folder = join(process.env.RUNTIME_DIRECTORY?.split(':')[0] || tmpdir(), `scriptorium-${user}`);
    mkdirSync(folder, { recursive: true, mode: 0o700 });
    const { uid, mode } = lstatSync(folder);
    const isPrivate = uid === user && (mode & 0o077) === 0;
    return isPrivate ? join(folder, `${clusterId}-${encodeURIComponent(address)}-${name}`) : null;
  });
}

/** Tells the state machine's thread where to note its entries. `isOver` holds 1 once the notes are no longer wanted. */
export interface NotesOrder {
  readonly path: string;
  readonly isOver: Int32Array;
}

/** The worker's side of the file. The constructor reads the file of the previous start, and replaces it. */
export class ReplayFile {
  /** The entry that this start must not apply; null if there is none. */
  readonly fatalIndex: Index | null;
  readonly #order: NotesOrder;
  readonly #wantsNotes: boolean;
  readonly #hasSuspect: boolean;
  #firstReadyMillis: number | null = null;

  constructor(path: string) {
    const found = ignoringErrors(() => REPLAY_RECORD.decode(readFileSync(path)));
    const last = found?.version === VERSION ? found : null;
    const { applying = 0, suspect = 0 } = last ?? {};
    const next = { applying: 0, suspect: applying || suspect, version: VERSION };
    ignoringErrors(() => writeFileSync(path, REPLAY_RECORD.encode(next), { mode: 0o600 }));
    this.fatalIndex = applying > 0 && applying === suspect ? applying : null;
    this.#order = { path, isOver: new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT)) };
    this.#wantsNotes = last !== null;
    this.#hasSuspect = next.suspect > 0;
  }

  /** Undefined if the state machine's thread need not note its entries. */
  get order(): NotesOrder | undefined {
    return this.#wantsNotes ? this.#order : undefined;
  }

  /** Call this periodically while the worker is ready. */
  ready(nowMillis: number): void {
    this.#firstReadyMillis ??= nowMillis;
    if (nowMillis - this.#firstReadyMillis >= SETTLE_MILLIS) this.#remove();
  }

  /** Call this when the worker has stopped. A suspected entry stays in the file, for the next start. */
  stopped(): void {
    if (!this.#hasSuspect) this.#remove();
  }

  #remove(): void {
    const { path, isOver } = this.#order;
    if (Atomics.exchange(isOver, 0, 1) === 0) ignoringErrors(() => rmSync(path));
  }
}

/** The side of the state machine's thread. Node.js closes the file when that thread ends. */
export class EntryNotes {
  readonly #isOver: Int32Array;
  #descriptor: number | null;
  #noted: Index = 0;

  constructor({ path, isOver }: NotesOrder) {
    this.#isOver = isOver;
    this.#descriptor = ignoringErrors(() => openSync(path, 'r+'));
  }

  /** Notes that the entry `index` is about to be applied. The index 0 means that no entry is being applied. */
  note(index: Index): void {
    const descriptor = this.#descriptor;
    if (descriptor === null || index === this.#noted) return;
    this.#noted = index;
    if (Atomics.load(this.#isOver, 0) === 1) {
      this.close();
      return;
    }
    const bytes = u64.encode(index);
    ignoringErrors(() => writeSync(descriptor, bytes, 0, bytes.length, 0));
  }

  close(): void {
    const descriptor = this.#descriptor;
    this.#descriptor = null;
    if (descriptor !== null) ignoringErrors(() => closeSync(descriptor));
  }
}
