/** The limits of batches and blocks that can be changed while a server runs. Each is a u32; 0 means that it is not given. */
import type { ByteReader } from '../byte-reader.ts';
import type { ByteWriter } from '../byte-writer.ts';

/** Limits that `tune` changes on running servers. Workers have the first two (`BatchLimits`), scribes the others (`WriteOptions`). */
export interface Settings {
  /** Absent while the leader chooses the size by the load. */
  readonly maxBatchBytes?: number;
  readonly maxBatchesInFlight?: number;
  readonly maxBlockBytes?: number;
  /** Always 1 without io_uring. */
  readonly blocksInFlight?: number;
}

const SETTING_NAMES = ['maxBatchBytes', 'maxBatchesInFlight', 'maxBlockBytes', 'blocksInFlight'] as const;

export function writeSettings(writer: ByteWriter, settings: Settings): void {
  for (const name of SETTING_NAMES) writer.u32(settings[name] ?? 0);
}

export const readSettings = (reader: ByteReader): Settings =>
  Object.fromEntries(SETTING_NAMES.map((name) => [name, reader.u32()]).filter(([, value]) => value !== 0));
