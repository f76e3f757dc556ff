/**
 * Decides when the memory of a state machine counts as full. The leader then refuses commands, and `status` says so.
 */

import { ScriptoriumError } from '../../base/errors.ts';
import { formatShare } from '../../base/format.ts';
import { FULL_SHARE } from '../../core/limits.ts';
import type { MemoryUse } from '../../core/types.ts';

const MEBIBYTE = 1024 * 1024;

export const isFull = (memory: MemoryUse | null): memory is MemoryUse => memory !== null && memory.share >= FULL_SHARE;

export function memoryFull({ share, limitBytes, isQuota }: MemoryUse): ScriptoriumError {
  const use = `the state needs ${formatShare(share)} of the ${Math.round(limitBytes / MEBIBYTE)} MiB that it may use`;
  const more = isQuota
    ? "raise the machine's `memoryBytes`"
    : 'give the workers a larger container or heap (NODE_OPTIONS=--max-old-space-size=<MiB>)';
  const remedy = `remove data with commands that have the option \`evenIfFull\`, or ${more}`;
  return new ScriptoriumError('MEMORY_FULL', `${use}; ${remedy}`);
}
