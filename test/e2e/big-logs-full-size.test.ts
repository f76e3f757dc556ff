/** Runs big-logs.ts on a cluster with the default sizes, with sixteen times as much data as a worker has memory. */
import { test } from 'node:test';
import { DEFAULT_SNAPSHOT_LOG_BYTES } from '../../src/node/worker/options.ts';
import { missing } from '../harness/missing.ts';
import { MIB, writeAndTrim } from './big-logs.ts';

test(
  '8 GiB in 100,000 named logs need bounded memory, and free their disk space when they are trimmed',
  {
    skip: missing('fio'),
  },
  () =>
    writeAndTrim({
      bytes: 8192 * MIB,
      logs: 100_000,
      oldLogBytes: 1024 * MIB,
      cluster: {},
      // docs/operating/log-retention.md promises this limit.
      limits: (leftBytes) => ({ total: 2 * leftBytes + 2 * DEFAULT_SNAPSHOT_LOG_BYTES }),
    }),
);
