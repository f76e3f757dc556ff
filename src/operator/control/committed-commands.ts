/**
 * Reads the commands that a cluster has applied, for programs that copy them elsewhere. A call that a client sent twice
 * is in the log twice. The table of sessions tells which of them took effect, as it does for state machines.
 */

import { type Batch, type EntryId, lastIndex, ORIGIN } from '../../core/types.ts';
import { ScriptoriumError } from '../../errors.ts';
import { CrashLocation } from '../../machine/crash-location.ts';
import { Runner } from '../../machine/runner.ts';
import { machineBatch } from '../../machine/tasks.ts';
import { type Access, openSecurity, TLS } from '../../net/security.ts';
import { BOOLEAN, INDEX, optionsCheck, required, SIGNAL, TIME } from '../../options.ts';
import { readClusterLog } from '../../rpc/log-reader.ts';
import { ADDRESSES, CLUSTER_ID } from '../../rpc/option-rules.ts';
import { listSnapshots, readSnapshot } from '../../rpc/snapshots.ts';
import { furthestScribe, workerStatus } from '../../rpc/status-queries.ts';
import type { Snapshot } from '../../wire/snapshot.ts';

/** A command that took effect, and its place in the log. */
export interface CommittedCommand {
  readonly index: number;
  readonly term: number;
  /** The leader's timestamp in milliseconds since 1970. It never decreases. */
  readonly timestampMillis: number;
  readonly command: Uint8Array;
}

/** Options of `committedCommands`. */
export interface CommittedOptions {
  /** Id of the cluster, as in its cluster file. */
  readonly clusterId: string;
  /**
   * Directory with this reader's `tls.key`, `tls.crt` and `ca.crt`.
   * @defaultValue none: no TLS
   */
  readonly tls?: string | undefined;
  /** Scribes to read from, as `host:port`. If one fails, the next is asked. */
  readonly scribes: readonly string[];
  /**
   * Index of the first entry that is wanted.
   * @defaultValue the first that the scribes still have
   */
  readonly from?: number;
  /**
   * Only commands that were logged at this time or later: a Date, or milliseconds since 1970.
   * @defaultValue any time
   */
  readonly since?: number | Date;
  /**
   * Wait for new commands, and for scribes that do not answer, instead of ending at what is committed now.
   * @defaultValue false
   */
  readonly live?: boolean;
  /**
   * Ends the iteration, without an error.
   * @defaultValue none
   */
  readonly signal?: AbortSignal;
}

const checkOptions = optionsCheck<CommittedOptions>({
  clusterId: required(CLUSTER_ID),
  scribes: required(ADDRESSES),
  tls: TLS,
  from: INDEX,
  since: TIME,
  live: BOOLEAN,
  signal: SIGNAL,
});

/**
 * Yields each command that took effect, once and in order, also one that an operator had skipped. It reads from the
 * scribes, so it costs the workers nothing. To go on later, remember the last index and ask from the next one.
 * @example
 *   const where = { clusterId: cluster.clusterId, scribes: ['127.0.0.1:7101'] };
 *   for await (const { index, command } of committedCommands({ ...where, from: 100 })) console.log(index, command);
 * @throws RANGE_GONE if a snapshot has replaced commands that are wanted; UNREACHABLE, BAD_OPTION, BAD_CERTIFICATE.
 */
export async function* committedCommands(options: CommittedOptions): AsyncGenerator<CommittedCommand, void, undefined> {
  checkOptions(options);
  const { security, release } = await openSecurity(options.tls);
  try {
    yield* readCommands({ clusterId: options.clusterId, security }, options);
  } finally {
    release();
  }
}

async function* readCommands(access: Access, options: CommittedOptions): AsyncGenerator<CommittedCommand, void> {
  const { live = false, signal } = options;
  const sinceMillis = Number(options.since ?? 0);
  const first = await furthestScribe(access, options.scribes);
  const { logStart, commitIndex, leader } = first.status;
  // Scribes hear of a commit a heartbeat later. What was acknowledged before this call must be read.
  const led = live || leader === null ? null : await workerStatus(leader.address, access);
  const end = live ? Number.POSITIVE_INFINITY : Math.max(commitIndex, led?.commitIndex ?? 0);
  const from = options.from ?? logStart.index + 1;
  if (from <= logStart.index)
    throw new ScriptoriumError(
      'RANGE_GONE',
      `the log starts after entry ${logStart.index}; a snapshot has replaced ${from}`,
    );
  const reader = new CommandReader(from, sinceMillis);
  if (logStart.index > 0) {
    const { timestampMillis } = await reader.restore(access, first.address, logStart);
    const replaced = `a snapshot has replaced the log up to ${new Date(timestampMillis).toISOString()}`;
    if (options.since !== undefined && sinceMillis <= timestampMillis)
      throw new ScriptoriumError('RANGE_GONE', `${replaced}, so commands since ${options.since} are missing`);
  }
  if (end <= logStart.index) return;
  for await (const batch of readClusterLog(access, options.scribes, reader.last, { until: end, signal }))
    yield* reader.apply(batch);
}

/**
 * Runs the code that workers run around a state machine. Its state machine only collects the commands that are wanted.
 */
class CommandReader {
  readonly #from: number;
  readonly #sinceMillis: number;
  #commands: CommittedCommand[] = [];
  #runner = this.#newRunner();
  #last: EntryId = ORIGIN;
  #runs = 0;

  constructor(from: number, sinceMillis: number) {
    this.#from = from;
    this.#sinceMillis = sinceMillis;
  }

  get last(): EntryId {
    return this.#last;
  }

  /** Reads as many blocks of the snapshot as it takes to know all sessions. Resolves with its description. */
  async restore(access: Access, address: string, logStart: EntryId): Promise<Snapshot> {
    const snapshot = (await listSnapshots(access, [address])).at(-1)?.snapshot;
    if (snapshot?.id.index !== logStart.index)
      throw new ScriptoriumError(
        'RANGE_GONE',
        `the scribe at ${address} is just dropping a part of its log; try again`,
      );
    const blocks: Uint8Array[] = [];
    for await (const block of readSnapshot(access, [address], snapshot)) {
      blocks.push(new Uint8Array(block));
      const isPowerOfTwo = (blocks.length & (blocks.length - 1)) === 0;
      if (!isPowerOfTwo && blocks.length < snapshot.blocks) continue;
      if (!this.#knowsSessions(logStart.index, blocks)) continue;
      this.#last = logStart;
      return snapshot;
    }
    throw new ScriptoriumError('BAD_SNAPSHOT', `the snapshot of the scribe at ${address} cannot be read`);
  }

  apply(batch: Batch): readonly CommittedCommand[] {
    this.#commands = [];
    const { section, ...place } = machineBatch(batch, false);
    const bytes = section ?? new Uint8Array(0);
    const batches = [{ ...place, sectionBytes: section?.length ?? null }];
    this.#runner.apply({ kind: 'apply', run: ++this.#runs, batches, bytes });
    this.#last = { index: lastIndex(batch), term: batch.term };
    return this.#commands;
  }

  #newRunner(): Runner {
    const apply = (command: Uint8Array, place: Omit<CommittedCommand, 'command'>): undefined => {
      if (place.index >= this.#from && place.timestampMillis >= this.#sinceMillis)
        this.#commands.push({ ...place, command: new Uint8Array(command) });
    };
    return new Runner({ apply, read: () => new Uint8Array(0) }, new CrashLocation());
  }

  #knowsSessions(index: number, blocks: readonly Uint8Array[]): boolean {
    this.#runner = this.#newRunner();
    try {
      this.#runner.restoreSessions(index, blocks);
      return true;
    } catch {
      return false; // these blocks end within the sessions
    }
  }
}
