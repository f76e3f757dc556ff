/**
 * Runs the real C++ logic of the fast path without its thread (native/link/fast_path_thread.cc). The caller supplies
 * the time and the events.
 */
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { isScriptoriumError } from '../../src/base/errors.ts';
import type { FastPathGrant, FastPathProgress } from '../../src/core/effects.ts';
import type { Batch } from '../../src/core/types.ts';
import { decodeBatches } from '../../src/wire/batch/batch.ts';
import { ROOT } from '../harness/root.ts';

/** The first two return the write sequence number of their last record, or 0 if nothing was written. */
export interface FastPathEffects {
  append(batches: Buffer, headroomBytes: number): number;
  saveCommitHint(index: number, term: number): number;
  reply(frame: Buffer): void;
}

interface Rule {
  renew(untilMillis: number, headroomBytes: number): void;
  take(effects: FastPathEffects, frame: Uint8Array, nowMillis: number): boolean;
  durable(effects: FastPathEffects, writeSequence: number, fsyncMicros: number): void;
  report(nowMillis: number): FastPathProgress;
}

/** test/native/mutants.test.ts sets the environment variable to load a mutant of the addon. */
const ADDON = process.env.FAST_PATH_RULE ?? join(ROOT, 'build', 'sim', 'engine.node');

const { FastPathRule } = createRequire(import.meta.url)(ADDON) as {
  readonly FastPathRule: new (grant: FastPathGrant) => Rule;
};

/** Null if a checksum is wrong. */
export function intactBatches(bytes: Uint8Array): Batch[] | null {
  try {
    return decodeBatches(bytes);
  } catch (error) {
    if (isScriptoriumError(error)) return null;
    throw error;
  }
}

export class SteppedFastPath {
  readonly #now: () => number;
  #granted: { readonly rule: Rule; readonly effects: FastPathEffects; handBack(): void } | null = null;

  constructor(now: () => number) {
    this.#now = now;
  }

  grant(grant: FastPathGrant, effects: FastPathEffects, handBack: () => void): void {
    this.#granted = { rule: new FastPathRule(grant), effects, handBack };
  }

  renew(validMillis: number, headroomBytes: number): FastPathProgress | null {
    this.#granted?.rule.renew(this.#now() + validMillis, headroomBytes);
    return this.#granted?.rule.report(this.#now()) ?? null;
  }

  revoke(): FastPathProgress | null {
    const progress = this.renew(0, 0);
    this.#granted = null;
    return progress;
  }

  /**
   * Offers a frame of the lent link. If the fast path refuses the frame, this hands the grant back and returns false.
   */
  takes(frame: Uint8Array): boolean {
    if (this.offer(frame)) return true;
    this.#granted?.handBack();
    return false;
  }

  /** Offers a frame of a leader in the scribe's process. A refusal changes nothing. */
  offer(frame: Uint8Array): boolean {
    return this.#granted?.rule.take(this.#granted.effects, frame, this.#now()) === true;
  }

  /** Returns false if there is no grant. */
  durable(writeSequence: number, fsyncMicros: number): boolean {
    this.#granted?.rule.durable(this.#granted.effects, writeSequence, fsyncMicros);
    return this.#granted !== null;
  }
}
