/** The options of `ScribeNode.start`, and the rules that validate them. */
import { BOOLEAN, FUNCTION, integer, NUMBER, nested, optionsCheck, required, TEXT } from '../../base/options.ts';
import { SERVER_RULES, type ServerOptions } from '../../net/rpc/server-options.ts';
import { type JournalIdentity, WRITE_RULES, type WriteOptions } from '../../storage/journal-types.ts';

/** Options of `ScribeNode.start`. */
export interface ScribeNodeOptions extends ServerOptions {
  /** The data directory, created by `formatScribe`. */
  readonly directory: string;
  /** Port to listen on. 0 picks a free port. */
  readonly port: number;
  /**
   * Expected identity of the data directory. `start` rejects with WRONG_IDENTITY if it differs.
   * @defaultValue any
   */
  readonly identity?: Partial<JournalIdentity>;
  /**
   * The declared number of voters, if `listedPeers` gives the addresses of a DNS name.
   * @internal
   */
  readonly peerCount?: number | undefined;
  /**
   * Whether the scribe's node also runs a worker. An automatic deploy then waits for that worker.
   * @internal
   */
  readonly hasWorker?: boolean;
  /**
   * Like `hasWorker`, but for the shard of a named machine that has this label.
   * @internal
   */
  readonly hasWorkerOf?: (label: string) => boolean;
  /**
   * Returns what the scribe reports as `ScribeStatus.awaitedShards`.
   * @internal
   */
  readonly awaitedShards?: () => readonly string[];
  /**
   * Start even if the file system has no direct I/O (O_DIRECT), such as tmpfs.
   * @defaultValue false
   */
  readonly allowBuffered?: boolean;
  /**
   * How the journal writes to the disk.
   * @defaultValue the defaults of `WriteOptions`
   */
  readonly writing?: WriteOptions;
  /**
   * How long the leader may be silent on an open link before this scribe considers it dead, in milliseconds: 100 to
   * 60,000. The scribe uses the leader's own election timeout if that is longer.
   * @defaultValue 300 ms
   */
  readonly electionTimeoutMillis?: number | undefined;
  /**
   * Longest lease that this scribe grants to a leader, in milliseconds: 100 to 300, or 0 for none. Until a granted
   * lease expires, the scribe votes for no other worker, even if the leader has crashed.
   * @defaultValue 0 ms
   */
  readonly maxLeaseMillis?: number;
  /**
   * The most bytes that this scribe keeps only because they are not archived yet. Log entries and data blobs each get
   * this many bytes. Beyond the limit, or when the disk runs short, the scribe drops old data that is not archived. The
   * archive then has a gap, and continues from a snapshot.
   * @defaultValue 16 GiB
   */
  readonly maxUnarchivedBytes?: number;
  /**
   * The most bytes of data blobs to keep on this disk, if the archive has tiering. Beyond this limit, the scribe
   * deletes the oldest data blobs that are already archived, even if the disk has more room.
   * @defaultValue half of the disk space that the log leaves free; a larger value has no effect
   */
  readonly maxLocalBytes?: number | undefined;
  /**
   * Returns addresses at which the other scribes may run if they have moved.
   * @internal
   */
  readonly contacts?: (() => readonly string[]) | undefined;
}

export const checkScribeOptions = optionsCheck<ScribeNodeOptions>({
  ...SERVER_RULES,
  directory: required(TEXT),
  port: required(integer(0, 65_535)),
  identity: nested(optionsCheck<JournalIdentity>({ clusterId: TEXT, scribeId: TEXT, storageUuid: TEXT })),
  allowBuffered: BOOLEAN,
  contacts: FUNCTION,
  peerCount: NUMBER,
  hasWorker: BOOLEAN,
  hasWorkerOf: FUNCTION,
  awaitedShards: FUNCTION,
  writing: nested(optionsCheck<WriteOptions>(WRITE_RULES)),
  electionTimeoutMillis: NUMBER,
  maxLeaseMillis: NUMBER,
  maxUnarchivedBytes: integer(0),
  maxLocalBytes: integer(1),
});
