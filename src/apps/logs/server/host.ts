/** The dependencies that all parts of the named logs' service share. */
import type { DataBlobStore } from '../../../net/rpc/data-blobs.ts';
import type { BuiltInContext } from '../../../node/worker/built-in-service.ts';
import { Sender } from '../client/sender.ts';
import { type FlushThresholds, flushThresholdsOf } from './tiers/flush-thresholds.ts';
import { TieredDataBlobs } from './tiers/tiered-data-blobs.ts';

export type Ask = (query: Uint8Array) => Promise<Uint8Array>;

export interface LogHost extends BuiltInContext {
  /** Operations take effect once, through whichever worker leads. */
  readonly sender: Sender;
  /** The server closes it. */
  readonly dataBlobs: DataBlobStore;
  readonly flushing: FlushThresholds;
}

export const logHost = (worker: BuiltInContext, flushing?: Partial<FlushThresholds>): LogHost => ({
  ...worker,
  sender: new Sender(worker.client, {}),
  dataBlobs: new TieredDataBlobs(worker.openDataBlobs(), worker.coldTier),
  flushing: flushThresholdsOf(flushing),
});
