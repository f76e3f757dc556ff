/** A server reports what goes wrong to its `Alarms`, which logs it. A warning that it only logs is seen by nobody in time. */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { ROOT } from '../harness/root.ts';

/** For each warning that a file logs by itself: the code of the alarm that shows the same, or why none is needed. */
const LOGGED: Readonly<Record<string, readonly string[]>> = {
  'apps/logs/server/tiers/packer.ts': ['failing-packing'],
  'apps/redis/host.ts': ['rebuilt-engine'],
  'apps/redis/process/health-check.ts': ['it is mended already'],
  'apps/redis/process/server.ts': ['crash-loop'],
  'cli/logger.ts': ['it marks a gap in the log itself'],
  'cli/options/server-options.ts': Array(3).fill('the operator has chosen it'),
  'embed/node.ts': ['the node ends', 'the node ends', 'silent-server'],
  'embed/until-ready.ts': ['the status has it as `notReady`'],
  'net/late-addresses.ts': ['silent-server'],
  'net/links/links.ts': ['refused-certificate', 'faulty-peer'],
  'net/tls/credentials.ts': ['refused-certificate'],
  'node/scribe/blobs/store.ts': ['damaged-pack'],
  'node/scribe/host.ts': ['unsynced-disk'],
  'node/scribe/journal-events.ts': ['damaged-log', 'full-disk', 'silent-server', 'idle-scribe'],
  'node/worker/code/deploys.ts': ['refused-deploy'],
  'node/worker/driver.ts': ['fenced-scribe'],
  'node/worker/health/memory-watch.ts': ['full-memory'],
  'node/worker/health/readiness.ts': ['silent-server', 'no-quorum', 'worker-not-ready'],
  'node/worker/hosts.ts': Array(2).fill('the caller gets the error, which may be a refusal'),
  'node/worker/node.ts': ['the worker ends', 'crash-loop', 'worker-not-ready'],
  'node/worker/placement/scribe-watch.ts': Array(3).fill('pending-replacement'),
  'node/worker/snapshots/scheduler.ts': ['failing-snapshots'],
  'node/worker/snapshots/snapshots.ts': ['unrepeatable-state', 'the leader takes the snapshot itself'],
  'node/worker/snapshots/state-recovery.ts': Array(3).fill('worker-not-ready'),
  'node/worker/snapshots/take-snapshot.ts': ['unrepeatable-state'],
  'ops/archive/service/claim.ts': ['other-history'],
  'ops/archive/service/prerequisites.ts': ['damaged-archive'],
  'ops/archive/service/uploader.ts': ['archive-gap', 'lost-history'],
  'ops/archive/service/upkeep.ts': ['it is mended already'],
  'net/tls/secret.ts': ['ending-certificate'],
  'ops/bootstrap/volume.ts': ['idle-scribe'],
  'ops/operator/pki/own-certificate.ts': ['ending-certificate'],
};

const textOf = (...path: readonly string[]): string => readFileSync(join(ROOT, ...path), 'utf8');

test('each warning that is logged past the list of alarms has an alarm, or a reason to have none', () => {
  const files = readdirSync(join(ROOT, 'src'), { recursive: true, encoding: 'utf8' }).filter((file) =>
    file.endsWith('.ts'),
  );
  const unexplained = files.filter(
    (file) => textOf('src', file).match(/\blog(?:ger)?\??\.(?:warn|error)\(/g)?.length !== LOGGED[file]?.length,
  );
  assert.equal(unexplained.join(' '), '', `report an alarm in ${unexplained.join(', ')}, or correct LOGGED`);
  const alarms = textOf('docs/reference/alarms.md');
  for (const code of Object.values(LOGGED).flat())
    assert.ok(code.includes(' ') || alarms.includes(`- \`${code}\`:`), code);
});
