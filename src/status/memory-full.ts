/** Decides when the memory of a state machine counts as full. The leader then refuses commands, and `status` says so. */
import { formatShare } from '../base/format.ts';
import type { MemoryUse } from '../core/types.ts';
import { ScriptoriumError } from '../errors.ts';

/**
 * The state needs this part of the memory. Beyond it, the next garbage collection, which is the next measurement, may come
 * only when half of the rest is used up.
 */
const FULL = 3 / 4;
const MEBIBYTE = 1024 * 1024;

export const isFull = (memory: MemoryUse | null): memory is MemoryUse => memory !== null && memory.share >= FULL;

export function memoryFull({ share, limitBytes }: MemoryUse): ScriptoriumError {
  const use = `the state needs ${formatShare(share)} of the ${Math.round(limitBytes / MEBIBYTE)} MiB that it may take`;
  const remedy = 'remove data with `evenIfFull`, or start workers with more: NODE_OPTIONS=--max-old-space-size=<MiB>';
  return new ScriptoriumError('MEMORY_FULL', `${use}; ${remedy}`);
}
