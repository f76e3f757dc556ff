/**
 * Reads data blobs from the scribe that runs in the worker's own thread. That spares the network and its encryption, and
 * reads only the parts of a body that are needed. The own scribe may lack a range, or have a slow disk. Its caller then
 * asks the scribes over the network, which also gives a failure its proper error.
 */
import { systemClock } from '../../base/clock.ts';
import type { DataBlobRange } from '../../core/types.ts';
import type { Shortcut } from '../links/links.ts';

/** How long a read waits for the own scribe. */
const WAIT_MILLIS = 250;

export class OwnScribeReader {
  readonly #scribe: (() => Shortcut | undefined) | undefined;
  /** How many reads have taken too long and are still pending. No further read waits behind them. */
  #overdue = 0;

  constructor(scribe: (() => Shortcut | undefined) | undefined) {
    this.#scribe = scribe;
  }

  /**
   * Fills `into` with the bytes of the ranges. Resolves with false if the own scribe does not deliver them in time. It may
   * then still write to `into`, so that memory must never be used again.
   */
  read(ranges: readonly DataBlobRange[], into: Buffer): Promise<boolean> {
    const scribe = this.#scribe?.();
    if (scribe === undefined || this.#overdue > 0) return Promise.resolve(false);
    return new Promise((resolve) => {
      let isOverdue = false;
      const cancel = systemClock.setTimer(WAIT_MILLIS, () => {
        isOverdue = true;
        this.#overdue++;
        resolve(false);
      });
      const end = (isRead: boolean): void => {
        cancel();
        if (isOverdue) this.#overdue--;
        resolve(isRead);
      };
      scribe.read(ranges, into).then(
        () => end(true),
        () => end(false),
      );
    });
  }
}
