/** Tests the judge of noise, on known counters and on a running cluster beside a busy program. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { availableParallelism } from 'node:os';
import { test } from 'node:test';
import { reachCluster } from '../../../src/cli/options/cluster-contacts.ts';
import { fixedLoads, runPlan } from '../../../src/tools/bench/run.ts';
import { syntheticSubject } from '../../../src/tools/bench/subjects/synthetic.ts';
import { warningsOf } from '../../../src/tools/bench/summary.ts';
import { joinCluster } from '../../../src/tools/bench/target-cluster.ts';
import { Cluster } from '../../../src/tools/cluster/cluster.ts';
import { processTree } from '../../../src/tools/load/cpu.ts';
import { doubtsAbout, NoiseWatch } from '../../../src/tools/load/noise.ts';
import type { Reading } from '../../../src/tools/load/utilization.ts';

/** The reading of a server on a host with one processor. All times are totals in seconds. */
const at = (now: number, { busy = 0, own = 0, stolen = 0, pid = 7, host = 'vm1' } = {}): Reading => ({
  id: 'a',
  host,
  roles: ['scribe'],
  usage: {
    nowMillis: 1000 * now,
    cpuMillis: 1000 * own,
    processors: { totalMillis: 1000 * now, busyMillis: 1000 * busy, stolenMillis: 1000 * stolen },
    threads: [{ id: pid, name: 'event loop', runMillis: 0, waitMillis: 0 }],
    stages: {},
  },
});

async function judged(...samples: Reading[][]): Promise<string> {
  const watch = new NoiseWatch({ readings: async () => samples.shift()! });
  while (samples.length > 0) await watch.sample();
  return doubtsAbout(watch.found).join();
}

test('only a host that others use is doubted, and a process with two roles counts once', async () => {
  const node = at(10, { busy: 10, own: 4, host: 'vm2' });
  const doubts = await judged([at(0), at(0, { host: 'vm2' })], [at(10, { busy: 10, own: 10 }), node, node]);
  assert.match(doubts, /^Other programs used 60 % of the processors of vm2 over 10 s[^%]*$/);
});

test('other programs and steal time make one figure', async () => {
  assert.match(await judged([at(0)], [at(10, { busy: 10, own: 2, stolen: 3 })]), /^Other .* hypervisor .* 80 %[^%]*$/);
});

test('a long run does not hide a burst of steal time', async () => {
  const burst = { busy: 1, stolen: 1 };
  assert.match(await judged([at(0)], [at(4, burst)], [at(100, burst)]), /^The hypervisor .* 25 % .* over 4 s/);
});

test('a long run does not hide a burst of another program', async () => {
  assert.match(await judged([at(0)], [at(30, { busy: 18 })], [at(120, { busy: 18 })]), /^Other .* 60 % .* over 30 s/);
});

test('the time of a server that was restarted is not blamed on other programs', async () => {
  const restarted = [[at(0)], [at(10, { busy: 10, own: 1, pid: 8 })]];
  assert.equal(await judged(...restarted), '');
  assert.match(await judged(...restarted, [at(20, { busy: 15, own: 1, pid: 8 })]), /50 %/);
});

test('the time of a child process that has ended counts as our own', () => {
  const before = processTree().seconds;
  execFileSync(process.execPath, ['-e', 'while (process.cpuUsage().user < 150_000);']);
  assert.ok(processTree().seconds - before >= 0.1);
});

test('bench of a running cluster warns of a busy host, at the start and in the report', (context) =>
  Cluster.with({ scribes: 1, workers: 1 }, async (cluster) => {
    const { contacts } = await reachCluster({ cluster: cluster.clusterFile, workers: [], tls: undefined });
    const joined = await joinCluster(contacts, undefined, 'synthetic');
    try {
      // The shell ends at once, so that the busy program is no descendant of this process.
      const orphan = "nice -n 19 timeout 120 sh -c 'while :; do :; done' >/dev/null 2>&1 & echo $!";
      for (let count = 0; count < availableParallelism(); count += 1) {
        const pid = Number(execFileSync('sh', ['-c', orphan], { encoding: 'utf8' }));
        context.after(() => process.kill(pid));
      }
      const notes: string[] = [];
      const plan = fixedLoads([{ queueDepth: 1, batch: 1, rate: 10, blockSize: 16, seconds: 1, warmupSeconds: 0 }]);
      const run = await runPlan(syntheticSubject(joined), plan, {
        workload: 'synthetic',
        compressibility: 0,
        others: [],
        signal: context.signal,
        note: (text) => notes.push(text),
        progress() {},
      });
      assert.match(notes[0]!, /Other programs .* before the load began/);
      assert.match(warningsOf(run)[0]!, /^Other programs /);
    } finally {
      await joined.close();
    }
  }));
