/**
 * Every worker runs a service for named logs (server.ts). This file defines `LogHost`, which gives the parts of that
 * service access to the worker and to a few shared objects.
 */
import type { DataBlobStore } from '../../../net/rpc/data-blobs.ts';
import type { BuiltInContext } from '../../../node/worker/built-in-service.ts';
import { Sender } from '../client/sender.ts';
import { type FlushThresholds, flushThresholdsOf } from './tiers/flush-thresholds.ts';
import { TieredDataBlobs } from './tiers/tiered-data-blobs.ts';

/** Sends a query to the state machine, and resolves with its answer. */
export type Ask = (query: Uint8Array) => Promise<Uint8Array>;

export interface LogHost extends BuiltInContext {
  /** Sends operations to the current leader, which may be another worker. Each operation takes effect at most once. */
  readonly sender: Sender;
  /** Reads and writes data blobs. `LogServer` closes this store when it stops. */
  readonly dataBlobs: DataBlobStore;
  readonly flushing: FlushThresholds;
}

export const logHost = (worker: BuiltInContext, flushing?: Partial<FlushThresholds>): LogHost => ({
  ...worker,
  sender: new Sender(worker.client, {}),
  dataBlobs: new TieredDataBlobs(worker.openDataBlobs(), worker.coldTier),
  flushing: flushThresholdsOf(flushing),
});
