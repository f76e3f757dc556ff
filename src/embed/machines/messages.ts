/** The data that passes between the thread of a shard, the thread that supervises it, and the application's thread. */

import type { MessagePort } from 'node:worker_threads';
import type { Routes } from '../../apps/typed/client/routing.ts';
import type { Receive } from '../../apps/typed/deliveries/options.ts';
import type { MovedSocket } from '../../net/moved-socket.ts';
import type { Metric } from '../../net/status/histogram.ts';
import type { WorkerStatus } from '../../net/status/status.ts';
import type { CredentialsCopy } from '../../net/tls/credentials.ts';
import type { WorkerSettings } from '../../node/worker/options.ts';
import type { EncodedError } from '../channel/errors.ts';
import type { ChannelMemory } from '../channel/frames.ts';
import type { Output } from '../channel/messages.ts';
import type { Leader, View } from '../channel/view.ts';
import type { PortableSource } from '../machine-source.ts';
import type { NodeSettings } from '../settings.ts';

/** A named machine that a process serves. It is plain data. */
export interface ServedMachine {
  readonly name: string;
  /** The machine's code, from `portable(await sourceOf(...))`. All its shards get this one bundle. */
  readonly source: PortableSource;
  /** How many shards the machine has in the cluster. */
  readonly shards: number;
  /** The positions of the shards that this process serves. Default: all. */
  readonly only?: readonly number[] | undefined;
  /** The disk quota of each shard. It is used only if this process creates the machine. */
  readonly quotaBytes?: number | undefined;
  /** The memory quota of each shard. Default: see memory-quotas.ts. */
  readonly memoryBytes?: number | undefined;
  /** The events that the machine receives. They must have passed `checkReceives`. Default: none. */
  readonly receives?: readonly Receive[] | undefined;
  /** What routes calls to its shards. Absent if the application has no definition of the machine. */
  readonly routes?: Routes | undefined;
  /** For each shard, the memory in which the application gathers its commands. Absent if no application calls. */
  readonly commandMemories?: readonly SharedArrayBuffer[];
}

/** The options that the workers of all shards have in common, such as timing and the archive. They must be plain data. */
export type ShardWorkerOptions = Omit<
  WorkerSettings & Pick<NodeSettings, 'archive'>,
  keyof ShardPlace | 'machine' | 'services' | 'logger' | 'tls' | 'share' | 'listedPeers' | 'ownScribe' | 'shard'
> & {
  /** @internal */
  readonly flushing?: NodeSettings['flushing'];
};

/** The address and the identity of the process's worker of shard 0, which the workers of all shards share. */
export interface ShardPlace {
  readonly host: string;
  readonly port: number;
  readonly advertise?: string | undefined;
  readonly workerId: string;
  readonly clusterId: string;
  readonly scribes: readonly string[];
  readonly directory?: string | undefined;
}

/** The `workerData` of a shard's thread. */
export interface ShardData {
  readonly shard: number;
  readonly source: PortableSource;
  readonly options: ShardWorkerOptions & ShardPlace;
  /** True if the process has no scribe on the port. */
  readonly isOnlyRole: boolean;
  readonly insecure: boolean;
  readonly credentials: CredentialsCopy | null;
  readonly commandMemory: SharedArrayBuffer | undefined;
  /** A shared counter of the bytes of log output that the supervisor has yet to take (../channel/output.ts). */
  readonly unread: Int32Array;
}

/** What the supervisor can ask a shard's thread, with the type of each answer. */
export interface Reports {
  readonly status: WorkerStatus;
  readonly metrics: readonly Metric[];
}

export type ToShard =
  | { readonly kind: 'socket'; readonly id: number; readonly socket: MovedSocket }
  | { readonly kind: 'credentials'; readonly credentials: CredentialsCopy }
  | { readonly kind: 'scribes'; readonly scribes: readonly string[] }
  | { readonly kind: 'report'; readonly id: number; readonly name: keyof Reports }
  /** With `isOrderly`, the worker transfers its leadership first. The calls that the stop ends are told `why`. */
  | { readonly kind: 'stop'; readonly isOrderly: boolean; readonly why: string | undefined };

/** The application's end of a channel to a shard's thread (../channel/caller.ts). */
export interface ShardChannel {
  readonly port: MessagePort;
  readonly memory: ChannelMemory;
}

export type FromShard =
  | Output
  | { readonly kind: 'started'; readonly channel: ShardChannel | null }
  | { readonly kind: 'adopted'; readonly id: number }
  | { readonly kind: 'view'; readonly view: View }
  /** `isHalted` means that the shard waits for an operator on every node, so that restarting this node does not help. */
  | { readonly kind: 'readiness'; readonly notReady: string | null; readonly isHalted: boolean }
  | { readonly kind: 'report'; readonly id: number; readonly result: unknown }
  | { readonly kind: 'failed'; readonly error: EncodedError };

/** What the application's thread must know of a shard. */
export type ShardEvent =
  /** A thread serves the shard now. The channel lasts until its port closes. */
  | { readonly kind: 'connected'; readonly channel: ShardChannel }
  | { readonly kind: 'view'; readonly view: View }
  /** No thread serves the shard at the moment, so calls must wait. */
  | { readonly kind: 'waiting'; readonly why: string }
  /** No thread of this process will ever serve the shard. The code is CLOSED only if the machine was deleted. */
  | { readonly kind: 'refused'; readonly error: EncodedError };

/** A message from the node's thread to the application's thread. */
export interface ShardNews {
  readonly kind: 'shard';
  readonly name: string;
  readonly position: number;
  readonly event: ShardEvent;
}

/** The state of one shard's worker in one node. */
export interface ShardState {
  /** The shard's label, such as `billing` or `seats/3`. */
  readonly label: string;
  /** Why this node cannot serve the shard now; null if it can. */
  readonly notReady: string | null;
  /** The shard's leader, as last known to this node. */
  readonly leader: Leader | null;
}
