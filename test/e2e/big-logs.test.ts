/** Runs big-logs.ts on a cluster that is scaled down. big-logs-full-size.test.ts has the default sizes. */
import { test } from 'node:test';
import { SMALL_SEGMENTS } from '../../src/tools/cluster/cluster.ts';
import { missing } from '../harness/missing.ts';
import { MIB, writeAndTrim } from './big-logs.ts';

/** A snapshot is due after this much log. */
const SNAPSHOT_LOG_BYTES = SMALL_SEGMENTS.segmentBytes;

test(
  'many named logs need bounded memory, and free their disk space when they are trimmed',
  {
    skip: missing('fio'),
  },
  () =>
    writeAndTrim({
      bytes: 64 * MIB,
      logs: 1000,
      oldLogBytes: 8 * MIB,
      cluster: {
        scribes: 1,
        settings: SMALL_SEGMENTS,
        workerFlags: [
          ...['--snapshot-log-mib', `${SNAPSHOT_LOG_BYTES / MIB}`, '--retain-log-mib', '0', '--retain-log-hours', '0'],
          ...['--flushing', JSON.stringify({ flushBytes: 2 * MIB, flushMillis: 2000 })],
        ],
      },
      // The other files are far larger than the records, and their size depends on when the last snapshot happened to be
      // taken. A limit for their sum would hide data blobs that were not freed, so each kind has its own.
      limits: (leftBytes) => ({
        dataBlobs: 2 * leftBytes,
        logSinceSnapshot: SNAPSHOT_LOG_BYTES,
        // That much log can touch three segments, and the next segment is made in advance.
        segments: 4 * SMALL_SEGMENTS.segmentBytes,
        // One snapshot is kept. It holds the records that were not flushed yet: 4 MiB, and one more record of each log.
        snapshots: 16 * MIB,
        // Room for a snapshot, which is at most one segment, and for a copy of the data blobs.
        reserve: SMALL_SEGMENTS.segmentBytes + 2 * leftBytes,
      }),
    }),
);
