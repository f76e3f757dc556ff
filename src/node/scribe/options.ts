/** The options of a scribe, and their check. */
import { BOOLEAN, integer, NUMBER, nested, optionsCheck, required, TEXT } from '../../base/options.ts';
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
   * How long a silent leader counts as alive while its link is open, in milliseconds: 100 to 60,000. The scribe uses the
   * leader's own election timeout if that is longer.
   * @defaultValue 300 ms
   */
  readonly electionTimeoutMillis?: number;
  /**
   * Longest lease that this scribe grants to a leader, in milliseconds: 100 to 300, or 0 for none. Until a granted lease
   * expires, the scribe votes for no other worker, even if the leader has crashed.
   * @defaultValue 0 ms
   */
  readonly maxLeaseMillis?: number;
  /**
   * Bytes of log, and as many of dead data blobs, that this scribe keeps while the archive lacks them. Beyond that, or when its disk
   * runs short, it drops them: the archive then has a gap, and begins again at a snapshot.
   * @defaultValue 16 GiB
   */
  readonly maxUnarchivedBytes?: number;
  /**
   * If the archive has tiering: bytes of data blobs above which this scribe leaves the oldest to it, even if its disk has more room.
   * @defaultValue half of the space beside the log, which is also the most
   */
  readonly maxLocalBytes?: number | undefined;
}

export const checkScribeOptions = optionsCheck<ScribeNodeOptions>({
  ...SERVER_RULES,
  directory: required(TEXT),
  port: required(integer(0, 65_535)),
  identity: nested(optionsCheck<JournalIdentity>({ clusterId: TEXT, scribeId: TEXT, storageUuid: TEXT })),
  allowBuffered: BOOLEAN,
  writing: nested(optionsCheck<WriteOptions>(WRITE_RULES)),
  electionTimeoutMillis: NUMBER,
  maxLeaseMillis: NUMBER,
  maxUnarchivedBytes: integer(0),
  maxLocalBytes: integer(1),
});
