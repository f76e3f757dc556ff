/**
 * The interface of the simulator's addon (engine/addon.cc), which wraps the real C++ journal, called the engine here.
 * This file also decodes the batches that the journal returns.
 */

import { createRequire } from 'node:module';
import { join } from 'node:path';
import type { Batch, BatchKind, HardState } from '../../src/core/types.ts';
import { ROOT } from '../harness/root.ts';

/** Bugs that can be planted around the engine, and that the simulator must find. stepped_queue.h describes them. */
export const ENGINE_BUGS = { none: 0, unsynced: 1, covers: 2, cuts: 3, tears: 4, raw: 5, early: 6 } as const;
export type EngineBug = keyof typeof ENGINE_BUGS;

/** A range of entries that the engine cannot read. */
export interface DamagedRange {
  readonly from: number;
  readonly to: number;
}

export interface Recovered {
  readonly tail: { readonly index: number; readonly term: number };
  readonly logStart: { readonly index: number; readonly term: number };
  readonly hardState: HardState;
  readonly commitHint: { readonly index: number; readonly term: number };
  readonly termRuns: readonly { readonly term: number; readonly firstIndex: number }[];
  readonly configurations: readonly number[];
}

export interface NativeDisk {
  open(): Recovered;
  append(batch: Uint8Array): number;
  saveHardState(term: number, votedFor: string | null): number;
  truncateSuffix(from: number): number;
  truncatePrefix(index: number, term: number): number;
  saveCommitHint(index: number, term: number): number;
  submit(): readonly number[];
  complete(write: number): number;
  read(from: number, maxBytes: number): Uint8Array;
  crash(seed: number): void;
  /** Corrupts one sector. The journal must be closed. */
  rot(seed: number): void;
  /** Corrupts the durable batch that begins at `index`. Returns false if there is no such batch. */
  rotBatch(index: number, seed: number): boolean;
  /** Returns the write sequence number. The batch can be read again once that number is durable. */
  repair(batch: Uint8Array): number;
  /** All ranges that the engine knows to be damaged. */
  damage(): readonly DamagedRange[];
  /** What reading has found since the last call. */
  takeFound(): readonly DamagedRange[];
  putIn(bug: number): void;
  setFull(full: boolean): void;
  admits(batches: number, bytes: number): boolean;
  noSpace(): boolean;
}

export interface EngineAddon {
  readonly EngineDisk: new (scribeId: string, storageUuid: string, seed: number, depth: number) => NativeDisk;
}

const HEADER_BYTES = 56;
const KINDS: readonly BatchKind[] = ['noop', 'command', 'configuration', 'skip', 'codeUpgrade', 'synthetic'];

/** Decodes batches without verifying checksums, so that the simulator's own checks get to find any damage. */
export function* decode(encoded: Uint8Array): Generator<Batch> {
  for (let at = 0; at < encoded.length; ) {
    const header = new DataView(encoded.buffer, encoded.byteOffset + at, HEADER_BYTES);
    const end = at + HEADER_BYTES + header.getUint32(44, true);
    yield {
      kind: KINDS[header.getUint8(5)] as BatchKind,
      term: Number(header.getBigUint64(16, true)),
      firstIndex: Number(header.getBigUint64(24, true)),
      timestampMillis: Number(header.getBigUint64(32, true)),
      count: header.getUint32(40, true),
      bytes: encoded.subarray(at, end),
    };
    at = end;
  }
}

const isCode = (error: unknown, codes: readonly string[]): boolean =>
  codes.includes((error as { readonly code?: string }).code ?? '');

/** The requested batch exists, but cannot be read. */
export const isDamage = (error: unknown): boolean => isCode(error, ['CORRUPT', 'UNCERTAIN_TAIL']);
/** The requested batch is not durable yet, or does not exist. */
export const isBeyondTail = (error: unknown): boolean => isCode(error, ['BEYOND_TAIL']);
/** The requested batch lies before the start of the log. */
export const isGone = (error: unknown): boolean => isCode(error, ['RANGE_GONE']);
/** The disk is full. */
export const isNoSpace = (error: unknown): boolean => isCode(error, ['NO_SPACE']);
/** The engine has refused a repair. A real scribe survives these errors too. */
export const isRefusedRepair = (error: unknown): boolean =>
  isCode(error, ['BAD_OPTION', 'BAD_BATCH', 'OVERLOADED', 'NO_SPACE']);

export const loadEngine = (): EngineAddon =>
  createRequire(import.meta.url)(join(ROOT, 'build', 'sim', 'engine.node')) as EngineAddon;
