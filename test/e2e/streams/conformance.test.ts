/** The public conformance suite of Durable Streams, against two workers of one cluster at once. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { withCluster } from '../../harness/cluster.ts';

/** All but those of subscriptions, which the suite skips by default. */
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

test('the conformance suite passes against the leader and against another worker', () =>
  withCluster({ scribes: 3, workers: 2, machine: 'scriptorium/logs' }, async (cluster) => {
    await cluster.leader();
    const results = await Promise.all(cluster.workers.map(({ http }, position) => runSuite(http, position)));
    for (const result of results) assert.deepEqual(result, { passed: TESTS, failures: [] });
  }));
