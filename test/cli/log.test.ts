/** Runs `scriptorium log` in shell pipes, on a cluster with TLS. The tests share the logs and run in order. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { after, before, test } from 'node:test';
import { promisify } from 'node:util';
import { withLogs } from '../../src/cli/services/logs/reach-logs.ts';
import type { Cluster } from '../../src/tools/cluster/cluster.ts';
import { scriptorium } from '../../src/tools/cluster/command.ts';
import { PROGRAM } from '../../src/tools/cluster/server-process.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { startCluster, withCluster } from '../harness/cluster.ts';
import { runHere } from './in-process.ts';
import { start } from './program.ts';

let cluster: Cluster;
before(async () => {
  cluster = await startCluster({ scribes: 1, workers: 2, machine: 'scriptorium/logs', tls: true });
});
after(() => cluster.end());

/** Runs a script in which `log` stands for `scriptorium log` on the cluster. Rejects if any command of a pipe fails. */
function shell(script: string): Promise<{ stdout: string; stderr: string }> {
  const log = `log() { "${process.execPath}" "${PROGRAM}" log "$@" --cluster "${cluster.clusterFile}"; }`;
  return promisify(execFile)('bash', ['-e', '-o', 'pipefail', '-c', `${log}\n${script}`], { maxBuffer: 2 ** 24 });
}

test('records pass through pipes in order, without an error when the reader closes early', async () => {
  const { stdout, stderr } = await shell(`
    seq 100000 | log append numbers --json
    log read numbers --format binary | log append copy --format binary --json
    log read copy | cmp - <(seq 100000)
    log follow numbers --from-index 7 | head -1
    log follow num --as-prefix --format json | head -1 | cut -d, -f1-2
    log list --json | cut -d, -f1-3`);
  const appended = '{"count":100000,"firstIndex":1,"lastIndex":100000}';
  const listed = ['copy', 'numbers'].map((name) => `{"log":"${name}","firstIndex":1,"lastIndex":100000`);
  assert.deepEqual(
    [stdout.trimEnd().split('\n'), stderr],
    [[appended, appended, '7', '{"log":"numbers","index":1', ...listed], ''],
  );
});

test('status names the largest log', async () => {
  await until('the summary', async () => {
    const { stdout } = await runHere('status', '--cluster', cluster.clusterFile);
    return /^2 named logs, 3\.2 MiB; largest copy \(1\.6 MiB\)/m.test(stdout) || undefined;
  });
});

test('log trim refuses an unknown log, an index beyond the end, and unread records', async () => {
  const settings = {
    cluster: cluster.clusterFile,
    scribes: [],
    workers: [],
    tls: undefined,
    peers: [],
    secretFile: undefined,
    previousSecretFile: undefined,
    shard: undefined,
  };
  await withLogs(settings, async (logs) => {
    await logs.log('copy').setCursor('mailer', 5);
    await logs.log('numbers').group('sum').receive();
  });
  const { stdout } = await shell(`
    log trim cop --through 1 2>&1 || echo $?
    log trim copy --through 100001 2>&1 || echo $?
    log trim copy --through 6 2>&1 || echo $?
    log trim numbers --through 1 2>&1 || echo $?
    log trim copy --through 6 --drop-unread`);
  assert.match(
    stdout,
    /there is no log cop,.*\n2\n.*ends at 100000.*\n1\n.*mailer is at 5.*\n2\n.*group sum is at 0.*\n2\n/,
  );
  assert.match(stdout, /\ndropped 6 records; copy begins at 7\n$/);
});

test('status shows the lag of a group', async () => {
  await until('the summary', async () => {
    const { stdout } = await runHere('status', '--cluster', cluster.clusterFile);
    return /^group sum of numbers: lag 100,000, 1 pending$/m.test(stdout) || undefined;
  });
});

test('log retry sends a listed dead letter back to its group', async () => {
  await withLogs(
    {
      cluster: cluster.clusterFile,
      workers: [],
      tls: undefined,
      peers: [],
      secretFile: undefined,
      previousSecretFile: undefined,
      shard: undefined,
    },
    async (logs) => {
      const group = logs.log('numbers').group('last', { from: 100_000, maxDeliveries: 1, deadLetter: 'failed' });
      await (await group.receive())[0]?.release();
      await group.receive();
      const { stdout } = await shell('log dead-letters numbers last; log retry numbers last');
      assert.equal(stdout, '{"index":100000,"deliveries":1,"text":"100000"}\nsent 1 dead letter back to group last\n');
      assert.equal((await group.receive())[0]?.index, 100_000);
    },
  );
});

test('log follow waits for a log that does not exist yet, even across a failover', async (context) => {
  const follower = start('log', 'follow', 'later', '--format', 'json', '--cluster', cluster.clusterFile);
  context.after(() => follower.kill());
  assert.match(String(await once(follower.stderr!, 'data')), /there is no log later yet/);
  const lines = createInterface({ input: follower.stdout! })[Symbol.asyncIterator]();
  await cluster.process((await cluster.leader()).id).killHard();
  await shell('printf one | log append later');
  const { timestampMillis: _, logId: _logId, ...record } = JSON.parse((await lines.next()).value);
  assert.deepEqual(record, { log: 'later', index: 1, text: 'one' });
});

test('log read --after-record continues after a record only if the id of the log matches', async () => {
  const { logId } = JSON.parse((await shell('log read later --format json')).stdout);
  const { stdout } = await shell(`
    printf two | log append later
    log read later --after-record ${logId}:1
    log read later --after-record ${logId + 1}:1 2>&1 || true`);
  assert.match(stdout, /^two\nscriptorium: LOG_DELETED/);
});

test('log exits with 2 on a cluster whose state machine has no named logs', () =>
  withCluster({ scribes: 1, workers: 1 }, async ({ clusterFile }) => {
    const { code, stderr } = await scriptorium('log', 'list', '--cluster', clusterFile);
    assert.match(stderr, /^scriptorium: BAD_OPTION: these workers run .*, which has no named logs/);
    assert.equal(code, 2);
  }));
