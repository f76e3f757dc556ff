/** An endless, deterministic script of every kind of change to one log, with the expected content after each step. */
import { createHash } from 'node:crypto';
import type { LogReader, Sublog } from '../../src/journal.ts';

/** A snapshot piece of this size is written before the next piece is taken, so a crash can fall between the two. */
const PIECE_BYTES = 256 * 1024;

const digest = (pieces: Uint8Array[]): string => createHash('sha1').update(Buffer.concat(pieces)).digest('hex');
const text = (bytes: Uint8Array | null): string | null => bytes && Buffer.from(bytes).toString();

export async function contentOf(log: LogReader): Promise<string> {
  const pieces: Uint8Array[] = [];
  const entries: unknown[] = [];
  for await (const piece of log.snapshot ?? []) pieces.push(piece);
  for await (const { bytes } of log.read()) entries.push(text(bytes));
  const { fence } = await log.status();
  return JSON.stringify([log.firstIndex, entries, text(log.value), digest(pieces), fence]);
}

export class LogScript {
  /** The expected content, indexed by the number of steps taken. */
  readonly #contents: string[] = [];
  #firstIndex = 1;
  readonly #entries: string[] = [];
  #value: string | null = null;
  #snapshot = digest([]);
  #fence = 0;

  constructor() {
    this.#note();
  }

  /** Returns the result that `contentOf` must give after this many steps. */
  contentAfter(steps: number): string {
    while (this.#contents.length <= steps) void this.step();
    return this.#contents[steps]!;
  }

  /** Takes the next step, and applies it to `log` if given. Resolves with the step's number once it is acknowledged. */
  async step(log?: Sublog): Promise<number> {
    const step = this.#contents.length;
    const done = step % 7 === 0 ? this.#saveSnapshot(step, log) : this.#change(step, log);
    this.#note();
    await done;
    return step;
  }

  #change(step: number, log?: Sublog): Promise<unknown> | undefined {
    // The fence is stored together with the place of the snapshot, so each must survive a change of the other.
    if (step % 14 === 4) {
      this.#fence += 1;
      return log?.acquire();
    }
    const fence = this.#fence;
    this.#value = String(step);
    const value = Buffer.from(this.#value);
    if (step % 7 === 4) return log?.setValue(value, { fence });
    if (step % 7 === 2 || step % 7 === 6) {
      this.#entries.pop();
      return log?.truncateSuffix(this.#firstIndex + this.#entries.length, { value, fence });
    }
    const entries = ['a', 'b', 'c'].map((letter) => step + letter);
    this.#entries.push(...entries);
    return log?.appendBatch(
      entries.map((entry) => Buffer.from(entry)),
      { value, fence },
    );
  }

  #saveSnapshot(step: number, log?: Sublog): Promise<void> | undefined {
    const pieces = [Buffer.alloc(PIECE_BYTES, step), Buffer.from(String(step))];
    this.#snapshot = digest(pieces);
    const skipAhead = step % 3 === 0;
    const dropped = this.#entries.length + (skipAhead ? 5 : -1);
    this.#entries.splice(0, dropped);
    this.#firstIndex += dropped;
    const index = this.#firstIndex - 1;
    return log?.saveSnapshot(() => ({ index, pieces }), { skipAhead, fence: this.#fence });
  }

  #note(): void {
    this.#contents.push(JSON.stringify([this.#firstIndex, this.#entries, this.#value, this.#snapshot, this.#fence]));
  }
}
