/**
 * Loads the code for the shards of named machines (shards.ts) once a scribe needs it: at the start, or when the first
 * machine is created. A cluster without named machines never loads that code.
 */
import { FAILED_SHARD } from '../../base/alarms/kinds.ts';
import { systemClock } from '../../base/clock.ts';
import { lazily, retry } from '../../base/shortage.ts';
import { CLUSTER_SUBLOG } from '../../storage/journal-types.ts';
import type { ScribeHost } from './host.ts';
import type { LogOptions, ScribeLog } from './log.ts';
import type { ScribeShards } from './shards.ts';

const importShards = lazily(() => import('./shards.ts'));
const RETRY_MILLIS = 1000;

export class ShardLoader {
  /** Null until the code is loaded. */
  shards: ScribeShards | null = null;
  readonly #host: ScribeHost;
  readonly #first: ScribeLog;
  readonly #options: LogOptions;
  #isLoading = false;
  #cancelRetry = (): void => {};

  private constructor(host: ScribeHost, first: ScribeLog, options: LogOptions) {
    this.#host = host;
    this.#first = first;
    this.#options = options;
    host.closing.addEventListener('abort', () => this.#cancelRetry());
  }

  /** Call this before `first`, the log of shard 0, answers anybody. Rejects with UNSUPPORTED_FORMAT. */
  static async open(host: ScribeHost, first: ScribeLog, options: LogOptions): Promise<ShardLoader> {
    const loader = new ShardLoader(host, first, options);
    if (loader.#isNeeded || host.sublogs().some((sublog) => sublog !== CLUSTER_SUBLOG)) await loader.#load();
    return loader;
  }

  /** Opens the logs, and follows shard 0 from then on. Resolves when each log runs or has an alarm. */
  async start(): Promise<void> {
    this.#first.onCommitted = () => void this.#follow();
    await this.#follow();
  }

  get #isNeeded(): boolean {
    return this.#first.committed?.configuration.nextShard !== undefined;
  }

  async #load(): Promise<void> {
    this.#host.shards = { status: () => ({}), whyNotReady: () => 'this scribe opens the logs of its shards' };
    const { ScribeShards } = await retry(importShards);
    const withFolder = await this.#host.blobDisk.shards();
    if (this.#host.closing.aborted) return;
    this.shards = new ScribeShards(this.#host, this.#first, this.#options, withFolder);
    this.#host.shards = this.shards;
  }

  /** Never rejects. */
  async #follow(): Promise<void> {
    if (this.shards === null && this.#isNeeded && !this.#isLoading) {
      this.#isLoading = true;
      const failure = 'the scribe cannot load the code for the shards of named machines';
      await this.#host.metrics.alarms.attempt(FAILED_SHARD, failure, () => this.#load()).catch(() => this.#retry());
      this.#isLoading = false;
    }
    await this.shards?.follow();
  }

  #retry(): void {
    this.#cancelRetry();
    if (!this.#host.closing.aborted) this.#cancelRetry = systemClock.setTimer(RETRY_MILLIS, () => void this.#follow());
  }
}
