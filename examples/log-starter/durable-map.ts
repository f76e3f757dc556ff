/** A map whose changes are entries of a log. The same code runs on one disk and on three hosts. */
import { isScriptoriumError, type Log } from 'scriptorium';

const ENTRIES_PER_SNAPSHOT = 1000;
/** After these errors, the map is loaded again: a snapshot has replaced entries that it needs, or the cluster is away. */
const PASSING = ['RANGE_GONE', 'NO_QUORUM', 'DEADLINE_BEFORE_SEND', 'DEADLINE_EXCEEDED'];

const encode = (pair: [string, string]) => Buffer.from(JSON.stringify(pair));
const decode = (bytes: Buffer): [string, string] => JSON.parse(bytes.toString());

export class DurableMap {
  readonly #log: Log;
  #map = new Map<string, string>();
  /** The index of the last entry that is in the map. */
  #index = 0;
  #fence = 0;
  readonly #waiting: { index: number; resolve: () => void }[] = [];

  constructor(log: Log) {
    this.#log = log;
  }

  /** Loads the snapshot, and then applies every later entry. Resolves when the log is closed. */
  async follow(): Promise<void> {
    for (;;) {
      try {
        const snapshot = await this.#log.loadSnapshot();
        const map = new Map<string, string>();
        for await (const piece of snapshot ?? []) map.set(...decode(piece));
        this.#map = map;
        this.#applied(snapshot?.index ?? 0);
        for await (const { index, bytes } of this.#log.follow({ from: this.#index + 1 })) {
          map.set(...decode(bytes));
          this.#applied(index);
        }
        return;
      } catch (error) {
        if (!isScriptoriumError(error) || !PASSING.includes(error.code)) throw error;
      }
    }
  }

  /** The answer includes every write that was acknowledged before this call, on any host. */
  async get(key: string): Promise<string | undefined> {
    const { lastIndex } = await this.#log.status();
    await this.#reach(lastIndex);
    return this.#map.get(key);
  }

  /** Makes this copy the only writer. The writes of the previous writer fail with FENCED from now on. */
  async becomeWriter(): Promise<void> {
    this.#fence = await this.#log.acquire();
  }

  /** Resolves when the pair is durable, and in this copy of the map. */
  async set(key: string, value: string): Promise<void> {
    const fence = this.#fence;
    const index = await this.#log.append(encode([key, value]), { fence });
    await this.#reach(index);
    if (index % ENTRIES_PER_SNAPSHOT !== 0) return;
    // A snapshot that fails loses nothing, because the log then keeps its entries.
    const capture = () => ({ index: this.#index, pieces: [...this.#map].map(encode) });
    await this.#log.saveSnapshot(capture, { fence }).catch((error) => console.error('no snapshot was saved', error));
  }

  async #reach(index: number): Promise<void> {
    if (index > this.#index) await new Promise<void>((resolve) => this.#waiting.push({ index, resolve }));
  }

  #applied(index: number): void {
    this.#index = index;
    while (this.#waiting.length > 0 && this.#waiting[0]!.index <= index) this.#waiting.shift()!.resolve();
  }
}
