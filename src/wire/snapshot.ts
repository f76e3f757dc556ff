/** Binary format of a snapshot's manifest, which describes the snapshot. Links and disks carry the same bytes. */

import type { MachineCode, SnapshotBase } from '../core/types.ts';
import { type Codec, nullable, prose, struct, tagged, u32, u64 } from './codec.ts';
import { LOGGED_CONFIGURATION } from './configuration.ts';
import { ENTRY_ID, HASH, MACHINE_CODE } from './fields.ts';

/** Maximum size of one block of a snapshot in bytes. */
export const SNAPSHOT_BLOCK_BYTES = 256 * 1024;

/** Maximum number of unanswered requests for blocks on one link to a scribe. */
export const MAX_BLOCK_REQUESTS = 32;

/** The manifest of a snapshot: which log entries it replaces, and the size and digest of its content. */
export interface Snapshot extends SnapshotBase {
  /** Name of the state machine that made the snapshot, as `status` shows it. */
  readonly machine: string;
  /**
   * The code that made the snapshot, and the only code that may continue from it. Null if the log had no code upgrade
   * up to the snapshot.
   */
  readonly code: MachineCode | null;
  /** Number of blocks, each of at most SNAPSHOT_BLOCK_BYTES. */
  readonly blocks: number;
  /** Total size of all blocks in bytes. */
  readonly bytes: number;
  /** SHA-256 of the SHA-256s of all blocks, as 64 hex digits. */
  readonly digest: string;
}

const VERSION = 1;
const MAX_MACHINE_BYTES = 1024;

const FIELDS = struct({
  id: ENTRY_ID,
  timestampMillis: u64,
  configuration: LOGGED_CONFIGURATION,
  machine: prose(MAX_MACHINE_BYTES),
  code: nullable(MACHINE_CODE),
  blocks: u32,
  bytes: u64,
  digest: HASH,
});

/** The codec of a manifest. Decoding fails if the fields contradict each other (N20). */
export const MANIFEST: Codec<Snapshot> = tagged(VERSION, FIELDS, 'a snapshot of another version')
  .refuse(
    'a snapshot that covers no entry, or whose configuration is later than its last entry',
    (it) => it.id.index === 0 || it.configuration.id.index > it.id.index,
  )
  .refuse('a snapshot with more bytes than its blocks can hold', (it) => it.bytes > it.blocks * SNAPSHOT_BLOCK_BYTES);
