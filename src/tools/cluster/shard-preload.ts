/**
 * The worker of each shard has a thread with its own `Date` and its own modules, and that thread does not inherit
 * `--import` (base/thread-options.ts). So a module that patches a server to inject a fault would miss those workers.
 */
import { syncBuiltinESMExports } from 'node:module';
import threads, { type WorkerOptions } from 'node:worker_threads';

/** Makes each shard's thread that this thread starts load the module at `url` first. State machines are left alone. */
export function preloadInShards(url: string): void {
  threads.Worker = class extends threads.Worker {
    constructor(entry: string | URL, options: WorkerOptions = {}) {
      const isShard = String(entry).endsWith('/shard-entry.js');
      super(entry, isShard ? { ...options, execArgv: [...(options.execArgv ?? []), '--import', url] } : options);
    }
  };
  syncBuiltinESMExports();
}
