/** The dependencies that all parts of the named logs' service share. */
import type { PackStore } from '../../../net/rpc/packs.ts';
import type { BuiltInContext } from '../../../node/worker/built-in-service.ts';
import { Sender } from '../client/sender.ts';
import { type Packing, packingOf } from './tiers/packing.ts';
import { TieredPacks } from './tiers/tiered-packs.ts';

export type Ask = (query: Uint8Array) => Promise<Uint8Array>;

export interface LogHost extends BuiltInContext {
  /** Operations take effect once, through whichever worker leads. */
  readonly sender: Sender;
  /** The server closes it. */
  readonly packs: PackStore;
  readonly packing: Packing;
}

export const logHost = (worker: BuiltInContext, packing?: Partial<Packing>): LogHost => ({
  ...worker,
  sender: new Sender(worker.client, {}),
  packs: new TieredPacks(worker.openPacks(), worker.coldTier),
  packing: packingOf(packing),
});
