/**
 * The thresholds at which records are flushed from memory to packs. The defaults suit everybody; tests and the simulator
 * make them small.
 */
import { MAX_PACK_BYTES } from '../../../../wire/pack.ts';

export interface Packing {
  /** Tails are packed when they have so many bytes together. The other sizes follow from it. */
  readonly packBytes: number;
  /** Tails are packed after so long at the latest. */
  readonly packMillis: number;
}

const DEFAULT_PACKING: Packing = { packBytes: 8 * 1024 * 1024, packMillis: 10_000 };

/** From a worker's option `packing`. A value that is missing or out of range gets its default. */
export function packingOf(given: Partial<Packing> | undefined): Packing {
  const settingOf = (key: keyof Packing, max: number): number => {
    const value = given?.[key] ?? 0;
    return Number.isInteger(value) && value > 0 && value <= max ? value : DEFAULT_PACKING[key];
  };
  return { packBytes: settingOf('packBytes', MAX_PACK_BYTES / 2), packMillis: settingOf('packMillis', 3_600_000) };
}

export const extentBytesOf = ({ packBytes }: Packing): number => Math.ceil(packBytes / 8);
export const maxTailBytesOf = ({ packBytes }: Packing): number => 2 * packBytes;
/** The pause between two sweeps that tidy, and after a failure. */
export const tickMillisOf = ({ packMillis }: Packing): number => Math.ceil(packMillis / 10);
/** Bodies take no memory while their pack fills, so it can be larger. */
export const bodyPackBytesOf = ({ packBytes }: Packing): number => 4 * packBytes;
