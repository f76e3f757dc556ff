/**
 * Damages a closed journal with one bit flip or one truncated file at a time, and checks it through the public
 * interface. Either opening fails with an error that names the directory, or each record is read back unchanged or
 * refused as corrupt. No record may be silently missing. The damage is done to a copy, which is restored after each
 * round.
 */
import {
  closeSync,
  constants,
  copyFileSync,
  mkdirSync,
  openSync,
  readdirSync,
  readSync,
  rmSync,
  statSync,
  truncateSync,
  utimesSync,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import { ScriptoriumError } from '../../src/base/errors.ts';
import { inspectDirectory } from '../../src/storage/journal.ts';
import type { Random } from '../../src/tools/stress/random.ts';
import { freshJournal, makeBatch, TestJournal } from './temporary.ts';

/** A flipped bit of a file, or a file truncated to a length. */
export interface Damage {
  readonly file: string;
  readonly kind: 'bit' | 'cut';
  /** The number of the bit, or the length in bytes. */
  readonly at: number;
}

/** The acceptable results of opening and reading a damaged journal. Any other result throws. */
export type Verdict = 'refused' | 'corrupt' | 'whole';

interface Written {
  readonly sublog: number;
  readonly firstIndex: number;
  readonly bytes: Buffer;
}

const REFUSALS = new Set([
  'CORRUPT',
  'UNCERTAIN_TAIL',
  'UNSUPPORTED_FORMAT',
  'WRONG_IDENTITY',
  'NOT_FORMATTED',
  'IO_ERROR',
]);
const SUBLOGS = [0, 7];
const COPIED = new Date(2000, 0, 1);

export class Victim {
  readonly #healthy: string;
  readonly #copy: string;
  readonly #written: readonly Written[];
  readonly #state: string;
  /** The end of the used bytes of each file, by file name. */
  readonly used: ReadonlyMap<string, number>;

  private constructor(folder: string, written: readonly Written[], state: string, used: ReadonlyMap<string, number>) {
    this.#healthy = join(folder, 'healthy');
    this.#copy = join(folder, 'copy');
    this.#written = written;
    this.#state = state;
    this.used = used;
    copyFiles(this.#healthy, this.#copy);
  }

  /** Creates a journal in the existing, empty `folder`. A large `entryBytes` makes it span several segments. */
  static async make(folder: string, entryBytes: number, batches: number): Promise<Victim> {
    const directory = join(folder, 'healthy');
    const opened = await freshJournal(directory);
    const written: Written[] = [];
    let writeSequence = opened.journal.saveHardState(0, { term: 1, votedFor: 'ab'.repeat(16) });
    for (let index = 1; index <= batches; index++) {
      for (const sublog of SUBLOGS) {
        const bytes = makeBatch({ sublog, firstIndex: index, entryBytes: entryBytes + index });
        writeSequence = opened.journal.append(bytes);
        written.push({ sublog, firstIndex: index, bytes: Buffer.from(bytes) });
      }
      await opened.durable(writeSequence);
    }
    await opened.durable(opened.journal.saveCommitHint(0, { index: batches, term: 1 }));
    const state = describe(opened);
    await opened.journal.close();
    const found = await inspectDirectory(directory);
    const used = new Map<string, number>([['IDENTITY', statSync(join(directory, 'IDENTITY')).size]]);
    for (const block of found.blocks) {
      const name = `segment-${block.segment.toString(16).padStart(16, '0')}.log`;
      used.set(name, Math.max(used.get(name) ?? 0, block.offset + block.blockBytes));
    }
    return new Victim(folder, written, state, used);
  }

  /** Picks random damage, mostly within the used part of a file. */
  draw(random: Random): Damage {
    const files = [...this.used.keys()];
    const file = random.pick(files);
    const size = statSync(join(this.#healthy, file)).size;
    const bytes = random.chance(0.2) ? size : (this.used.get(file) as number);
    return random.chance(0.25)
      ? { file, kind: 'cut', at: random.integer(0, bytes) }
      : { file, kind: 'bit', at: random.integer(0, bytes * 8) };
  }

  /** Applies the damage, opens the journal, reads everything, and restores the copy. */
  async try(damage: Damage): Promise<Verdict> {
    applyDamage(join(this.#copy, damage.file), damage);
    try {
      return await this.#check();
    } finally {
      copyFiles(this.#healthy, this.#copy);
    }
  }

  async #check(): Promise<Verdict> {
    let opened: TestJournal;
    try {
      opened = await TestJournal.open(this.#copy);
    } catch (error) {
      if (!(error instanceof ScriptoriumError) || !REFUSALS.has(error.code)) throw error;
      if (!error.message.includes(this.#copy)) throw new Error(`names no file: ${error.message}`);
      return 'refused';
    }
    try {
      let verdict: Verdict = 'whole';
      if (describe(opened) !== this.#state) {
        if (opened.journal.report.tail === 'clean') throw new Error(`silently holds ${describe(opened)}`);
        verdict = 'corrupt';
      }
      for (const batch of this.#written) verdict = (await readsBack(opened, batch)) ? verdict : 'corrupt';
      return verdict;
    } finally {
      await opened.journal.close();
    }
  }
}

/** True if the batch is read as it was written, false if it is refused. */
async function readsBack({ journal }: TestJournal, { sublog, firstIndex, bytes }: Written): Promise<boolean> {
  try {
    const read = await journal.read(sublog, firstIndex, 1);
    if (!bytes.equals(read)) throw new Error(`a wrong record at index ${firstIndex} of sublog ${sublog}`);
    return true;
  } catch (error) {
    if (error instanceof ScriptoriumError && (error.code === 'CORRUPT' || error.code === 'BEYOND_TAIL')) return false;
    throw error;
  }
}

const describe = ({ journal }: TestJournal): string =>
  JSON.stringify(SUBLOGS.map((sublog) => ({ ...journal.sublog(sublog), batches: undefined })));

function applyDamage(path: string, { kind, at }: Damage): void {
  if (kind === 'cut') {
    truncateSync(path, at);
    return;
  }
  const file = openSync(path, 'r+');
  try {
    const byte = new Uint8Array(1);
    readSync(file, byte, 0, 1, at >> 3);
    byte[0] = (byte[0] as number) ^ (1 << (at & 7));
    writeSync(file, byte, 0, 1, at >> 3);
  } finally {
    closeSync(file);
  }
}

/** Makes directory `to` equal to `from`. Only files that have changed since the last call are copied. */
function copyFiles(from: string, to: string): void {
  mkdirSync(to, { recursive: true });
  const names = readdirSync(from).filter((name) => name !== 'LOCK');
  for (const name of readdirSync(to)) if (!names.includes(name)) rmSync(join(to, name));
  for (const name of names) {
    const original = statSync(join(from, name));
    const copy = statSync(join(to, name), { throwIfNoEntry: false });
    // Each copy gets an old modification time, so a newer time shows that the file was written.
    if (copy?.mtimeMs === COPIED.getTime() && copy.size === original.size) continue;
    copyFileSync(join(from, name), join(to, name), constants.COPYFILE_FICLONE);
    utimesSync(join(to, name), COPIED, COPIED);
  }
}
