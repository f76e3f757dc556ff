/** What the server of named logs gets from its worker, for one incarnation. */
import type { Logger } from '../../../base/log.ts';
import type { PackStore } from '../../../net/rpc/packs.ts';
import type { Sender } from '../client/sender.ts';
import type { ColdTier } from './tiers/cold-tier.ts';
import type { Packing } from './tiers/packing.ts';

export type Ask = (query: Uint8Array) => Promise<Uint8Array>;

export interface LogHost {
  /** Asks the state machine, linearizably. */
  read(query: Uint8Array, timeoutMillis: number): Promise<Uint8Array>;
  /** Resolves when this worker has applied all that was acknowledged before the call, and `LogServer.applied` was told. */
  barrier(timeoutMillis: number): Promise<unknown>;
  /** Asks the state machine without a quorum. The answer shows only what is committed, and no less than any earlier one of this worker. */
  readonly readApplied: Ask;
  /** Operations take effect once, through whichever worker leads. */
  readonly sender: Sender;
  leads(): boolean;
  /** The timestamp that a new entry would get. Unlike the machine's clock, it does not leap, so ages are measured by it. */
  loggedMillis(): number;
  /** The server closes it. */
  readonly packs: PackStore;
  /** The archive that the log names now, if any. */
  cold(): ColdTier | null;
  /** Asks the scribes how many bytes of packs they can hold in all, and returns the lowest answer. */
  packSpace(): Promise<number>;
  readonly packing: Packing;
  readonly log: Logger;
  /** Aborted when the incarnation ends. */
  readonly signal: AbortSignal;
}
