/** Runs the public conformance suite of Durable Streams against a learner, and in a soak also against the leader. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { withCluster } from '../../harness/cluster.ts';
import { budget } from '../../harness/tier.ts';

/** The number of tests in the suite, without those for subscriptions, which it skips by default. */
const TESTS = 332;

interface Report {
  readonly numPassedTests: number;
  readonly testResults: readonly {
    readonly assertionResults: readonly { fullName: string; status: string; failureMessages: string[] }[];
  }[];
}

async function runSuite(address: string, parity: number): Promise<{ passed: number; failures: string[] }> {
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
    env: { ...process.env, STREAMS_URL: `http://${address}`, STREAMS_PARITY: String(parity) },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const { numPassedTests, testResults } = JSON.parse(await text(vitest.stdout)) as Report;
  const failures = testResults
    .flatMap(({ assertionResults }) => assertionResults)
    .filter(({ status }) => status === 'failed')
    .map(({ fullName, failureMessages }) => `${fullName}: ${failureMessages[0]?.slice(0, 400)}`);
  return { passed: numPassedTests, failures };
}

test('the HTTP port passes the conformance suite of Durable Streams', () =>
  withCluster({ scribes: budget(1, 3), workers: 2, machine: 'scriptorium/logs' }, async (cluster) => {
    const leader = await cluster.leader();
    const workers = cluster.workers.filter(({ id }) => budget(id !== leader.id, true));
    const results = await Promise.all(workers.map(({ http }, position) => runSuite(http, position)));
    for (const result of results) assert.deepEqual(result, { passed: TESTS, failures: [] });
  }));
