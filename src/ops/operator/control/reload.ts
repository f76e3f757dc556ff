/** Keeps a cluster on the code that is on the disk: swaps it in whenever the module, or a file that it imports, is saved. */
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { pause } from '../../../base/clock.ts';
import { PathWatcher } from '../../../base/path-watcher.ts';
import { CodeLibrary } from '../../../node/machine/programs/library.ts';
import { type Contacts, findLeader } from './members.ts';
import { swapCode } from './swap.ts';

/** One save is several events, and a formatter may write again right after the editor. */
const SETTLE_MILLIS = 50;

export interface ReloadListener {
  /** All workers run the saved code now. */
  taken(): void;
  failed(error: unknown): void;
}

export class Reloader {
  readonly #contacts: Contacts;
  readonly #path: string;
  readonly #listener: ReloadListener;
  #watcher: PathWatcher | null = null;
  #isSaved = false;
  #isBusy = false;
  #isStopped = false;
  #hasFailed = false;

  /** Compares at once: the files may have changed while the cluster was down, even back to code that a swap has replaced. */
  constructor(contacts: Contacts, path: string, listener: ReloadListener) {
    this.#contacts = contacts;
    this.#path = resolve(path);
    this.#listener = listener;
    void this.#saved();
  }

  stop(): void {
    this.#isStopped = true;
    this.#watcher?.close();
  }

  /** One swap at a time. All saves during it make one more. */
  async #saved(): Promise<void> {
    this.#isSaved = true;
    if (this.#isBusy) return;
    this.#isBusy = true;
    while (this.#isSaved) {
      await pause(SETTLE_MILLIS);
      if (this.#isStopped) return;
      this.#isSaved = false;
      await this.#reload().catch((error: unknown) => {
        // After another save, the failure is about files that are gone, or that were half written.
        if (this.#isSaved || this.#isStopped) return;
        this.#hasFailed = true;
        this.#listener.failed(error);
      });
    }
    this.#isBusy = false;
  }

  async #reload(): Promise<void> {
    // Each file is watched before it is read, so no save falls between the old watches and the new ones.
    this.#watcher?.close();
    const watcher = new PathWatcher(() => void this.#saved());
    this.#watcher = watcher;
    watcher.add(this.#path);
    const { own } = await CodeLibrary.open({ module: pathToFileURL(this.#path) }, (path) => watcher.add(path));
    const isNew = (await findLeader(this.#contacts)).status.code !== own.hash;
    if (isNew) await swapCode(this.#contacts, own);
    if (isNew || this.#hasFailed) this.#listener.taken();
    this.#hasFailed = false;
  }
}
