/** Runs the public conformance suite of Durable Streams against a worker's HTTP port. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { withCluster } from '../../harness/cluster.ts';
import { rotation } from '../../harness/rotation.ts';

/** The number of tests in the suite, without those for subscriptions, which it skips by default. */
const TESTS = 332;

interface Report {
  readonly numPassedTests: number;
  readonly testResults: readonly {
    readonly assertionResults: readonly { fullName: string; status: string; failureMessages: string[] }[];
  }[];
}

async function runSuite(address: string): Promise<{ passed: number; failures: string[] }> {
  const options = {
    root: import.meta.dirname,
    include: ['suite.js'],
    config: false,
    watch: false,
    cache: false,
  };
  const program = `
    import { startVitest } from '${import.meta.resolve('vitest/node')}';
    await startVitest('test', [], { ...${JSON.stringify(options)}, reporters: ['json'], testTimeout: 20_000 });`;
  const vitest = spawn(process.execPath, ['--input-type=module', '--eval', program], {
    env: { ...process.env, STREAMS_URL: `http://${address}` },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const { numPassedTests, testResults } = JSON.parse(await text(vitest.stdout)) as Report;
  const failures = testResults
    .flatMap(({ assertionResults }) => assertionResults)
    .filter(({ status }) => status === 'failed')
    .map(({ fullName, failureMessages }) => `${fullName}: ${failureMessages[0]?.slice(0, 400)}`);
  return { passed: numPassedTests, failures };
}

for (const role of rotation.shareOf(['learner', 'leader']))
  test(`the HTTP port of a ${role} passes the conformance suite of Durable Streams`, () =>
    withCluster({ scribes: 1, workers: 2, machine: 'scriptorium/logs' }, async (cluster) => {
      const leader = await cluster.leader();
      const { http } = role === 'leader' ? leader : cluster.workers.find(({ id }) => id !== leader.id)!;
      assert.deepEqual(await runSuite(http), { passed: TESTS, failures: [] });
    }));
