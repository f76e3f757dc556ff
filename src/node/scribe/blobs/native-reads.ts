/**
 * Lets the addon's read server (native/reads/read_server.h) answer requests for data blobs, from the disk to the
 * socket, without this event loop. This file tells the server what it needs to know: where the blocks lie, which keys
 * sign read tokens, and what the caller on each link may ask for.
 *
 * A disk has one `ReadServer`, with one set of threads. Each shard has a `NativeReads`, which gives the server that
 * shard's places, keys and links. A link can read only the data blobs of its own shard.
 *
 * The server answers only a request that is allowed, and whose blocks are all present and intact. It passes every other
 * frame on, and that frame then reaches client-connection.ts as on any other link. So if a block is damaged,
 * range-reads.ts reads it again, reports the damage and starts the repair.
 */

import { addon, type NativeBlobReads } from '../../../base/addon/addon.ts';
import type { NativeReadStats } from '../../../base/addon/values.ts';
import type { Alarms } from '../../../base/alarms/alarms.ts';
import { RECURRING_MILLIS, STALLED_READERS } from '../../../base/alarms/kinds.ts';
import { periodicJob } from '../../../base/alarms/periodic-job.ts';
import { systemClock } from '../../../base/clock.ts';
import type { PeriodicTask } from '../../../base/periodic-task.ts';
import { whyForbidden } from '../../../net/links/permission.ts';
import type { Link } from '../../../net/links/transport/transport.ts';
import type { BlobFiles } from '../../../storage/blobs/blob-files.ts';
import type { ClientRequest } from '../../../wire/client-protocol.ts';
import { ReadDepth } from './read-depth.ts';
import type { ReadTokenKeys } from './read-token-keys.ts';

/** One request of each kind that the read server answers. A caller's right depends only on the kind. */
const WITH_TOKEN: ClientRequest = { kind: 'readRanges', request: 0, ranges: [], mac: new Uint8Array(0) };
const WITHOUT_TOKEN: ClientRequest = { kind: 'readBlob', request: 0, id: 0, block: 0, blocks: 1 };

/** How often the server's count of aborted links is read. The server reports no event for an abort. */
const WATCH_MILLIS = 1000;

/** The addon's read server for one disk. */
export class ReadServer {
  readonly native: NativeBlobReads;
  readonly #depth: ReadDepth;
  /** The bytes that the logs of all shards have received. A write of any log waits behind the reads of all shards. */
  #loggedBytes = 0;

  /** `directory` is that of the journal. Starts no thread: the server starts with its first link. */
  constructor(directory: string, clusterId: string) {
    this.native = new (addon().NativeBlobReads)(directory, clusterId);
    this.#depth = new ReadDepth(systemClock, (bytes) => this.native.limitDisk(bytes));
  }

  /** Reports that a log has received `bytes` more bytes, which may be 0. */
  logged(bytes: number): void {
    this.#loggedBytes += bytes;
    this.#depth.observe(this.#loggedBytes);
  }

  /** Resolves when the server has no thread and no open file. Close the links of all shards first. */
  close(): Promise<void> {
    return this.native.close();
  }
}

/** One shard's use of the read server. */
export class NativeReads {
  readonly #server: ReadServer;
  readonly #shard: number;
  readonly #watch: PeriodicTask;
  #loggedBytes = 0;
  #reportedAborts = 0;

  constructor(server: ReadServer, shard: number, files: BlobFiles, keys: ReadTokenKeys, alarms: Alarms) {
    const { native } = server;
    this.#server = server;
    this.#shard = shard;
    keys.onNewKey = (key, validMillis) => native.addKey(shard, key, validMillis);
    files.watchPlaces({
      reset: (dataBlob, ownBytes) => native.resetBlob(shard, dataBlob, ownBytes),
      added: (range) => native.addRun(shard, range.dataBlob, range.offset, range.length, range.segment, range.position),
    });
    const failure = 'the scribe cannot tell whether it has aborted links of readers';
    this.#watch = periodicJob(alarms, failure, WATCH_MILLIS, async () => this.#reportAborts(alarms));
  }

  /** Call this regularly with the total bytes that the shard's log has received. */
  observe(loggedBytes: number): void {
    this.#server.logged(Math.max(0, loggedBytes - this.#loggedBytes));
    this.#loggedBytes = loggedBytes;
  }

  /** Gives a client's link to the read server, if the link is native and its caller may read data blobs. */
  serve(link: Link): void {
    if (link.native == null) return;
    // The rights of a scribe end when it is removed from the cluster, so the event loop checks each of its requests.
    const mayBecomeOutsider = link.isOutsider !== undefined;
    const allows = (request: ClientRequest): boolean =>
      whyForbidden(link.certified, request, mayBecomeOutsider) === null;
    if (allows(WITH_TOKEN) || allows(WITHOUT_TOKEN))
      this.#server.native.serve(
        this.#shard,
        link.native.links,
        link.native.id,
        allows(WITH_TOKEN),
        allows(WITHOUT_TOKEN),
      );
  }

  get stats(): NativeReadStats {
    return this.#server.native.stats(this.#shard);
  }

  /** Stops watching the server for aborted links. */
  halt(): void {
    this.#watch.stop();
  }

  /** Makes the server forget this shard. Call this when the shard's data blobs no longer change. */
  close(): void {
    this.#server.native.forgetShard(this.#shard);
  }

  /** The alarm is logged only when it begins, so a series of aborts makes one log line. */
  #reportAborts(alarms: Alarms): void {
    const { abortedLinks } = this.stats;
    if (abortedLinks === this.#reportedAborts) return;
    this.#reportedAborts = abortedLinks;
    const message = `the scribe lacks memory for replies, and aborts the links of readers that do not take theirs (${abortedLinks} since its start)`;
    alarms.raise(STALLED_READERS, message, { forMillis: RECURRING_MILLIS });
  }
}
