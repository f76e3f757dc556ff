/** Runs `scriptorium stress` on real clusters under faults, and checks the verdicts and the files that it writes. */

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { decodeAnswer, encodeCommand, encodeQuery } from '../../../src/apps/kv/format.ts';
import { Client } from '../../../src/node/client/client.ts';
import { Cluster, SMALL_SEGMENTS } from '../../../src/tools/cluster/cluster.ts';
import { scriptorium } from '../../../src/tools/cluster/command.ts';
import { environment, PROGRAM } from '../../../src/tools/cluster/server-process.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import type { StressResult } from '../../../src/tools/stress/run.ts';
import { succeed } from '../../cli/program.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';

/** A short run ends when each of its faults has been injected once. */
const SHORT_RUN = ['--seed', '7'];
const LIGHT_LOAD = ['--rate', '100'];

test('P23: a run that kills all servers and cuts a link is valid, and writes all its result files', async () => {
  const scratch = temporaryDirectory();
  const out = join(scratch, 'results');
  const args = [...SHORT_RUN, ...LIGHT_LOAD, '--dir', scratch, '--faults', 'kill-all,partition', '--out-dir', out];
  const hasScribe = () => readdirSync(scratch).find((name) => existsSync(join(scratch, name, 'a')));
  const [stdout] = await Promise.all([succeed('stress', ...args), until('a scribe in --dir', hasScribe)]);
  assert.match(
    stdout,
    /kill-all: all servers.*\nVerdict +✓ Valid.* with\s+2\s+faults.*shared\s+by\s+3\s+scribes.*\nvalid\n$/s,
  );

  const text = (name: string): string => readFileSync(join(out, name), 'utf8');
  const lines = text('history.jsonl')
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line));
  const timeline = JSON.parse(text('timeline.json'));
  const isWrite = ({ action, ending }: { action: { kind: string }; ending: string }): boolean =>
    !['get', 'balances'].includes(action.kind) && ending === 'answered';
  assert.equal(lines.filter(isWrite).length, timeline.calls.acknowledgedWrites);
  assert.match(text('registers.edn'), /^\{:index 0, :process 0, :type :invoke, :f :\w+, :value \["/);
  assert.match(text('lists.edn'), /:type :ok, :f :txn, :value \[\[:append "text:0:\d" \d+\]\]/);
  assert.match(text('report.html'), /✓ Valid.*nothing acknowledged was lost.*What each fault cost/s);
  const { observed, latencyMicros, copiesBack } = (timeline as StressResult).faults.find(
    (it) => it.name === 'kill-all',
  )!;
  assert.ok(observed.hasNewTerm && !observed.workerStarts.includes(null));
  assert.ok(latencyMicros.count > 0 && copiesBack!.seconds > 0 && timeline.noise.length === 1);
  assert.ok(timeline.memory.length === 2 && timeline.memory[0].workerBytes > 2 ** 20);
  assert.match(text('logs/w1.log'), /follows a leader|leads/);
  assert.ok(timeline.figures['records: acknowledged'] > 0);
  assert.ok(timeline.figures['records: verified on every scribe'] >= timeline.figures['records: acknowledged']);
  assert.deepEqual(readdirSync(scratch), ['results']);
});

test('a run that has no time for all its faults kills the leader, and is not valid', async () => {
  const flags = ['--seconds', '1', '--workloads', 'store', '--faults', 'kill,scale', '--embedded'];
  const { code, stdout } = await scriptorium('stress', ...flags, '--out-dir', temporaryDirectory());
  assert.match(stdout, /kill: the leader .*Verdict +\? Unknown.*did not fit into --seconds: scale/s);
  assert.equal(code, 1);
});

test('a fault that does not fit the kind of cluster is refused by name', async () => {
  assert.match(
    (await scriptorium('stress', '--embedded', '--faults', 'kill,members')).stderr,
    /BAD_OPTION: --faults members: /,
  );
  assert.match((await scriptorium('stress', '--faults', 'restart')).stderr, /--faults restart: it needs --embedded/);
});

test('a load for which the disk has no room is refused', async () => {
  const { stderr } = await scriptorium('stress', '--rate', '10000000', '--block-size', '1000000');
  assert.match(stderr, /NO_SPACE: --dir .* free, and the load needs .* nothing was written/);
});

// `stress --cluster` and `bench --cluster` use a cluster that somebody else runs and injects faults into. They must
// leave the keys of its users unchanged.

const words = (...all: readonly string[]): Buffer[] => all.map((word) => Buffer.from(word));

test("stress and bench work on an existing TLS cluster that loses its leader, and leave its users' keys alone", (context) =>
  Cluster.with({ tls: true, scribes: 1, workers: 2, settings: SMALL_SEGMENTS }, async (cluster) => {
    const workers = cluster.workers.map(({ address }) => address);
    await using client = await Client.connect({ workers, tls: join(cluster.directory, 'tls') });
    const read = async (...command: readonly string[]): Promise<string> =>
      Buffer.from(decodeAnswer(await client.read(encodeQuery([words(...command)]))).replies).toString();
    await client.propose(encodeCommand(words('SET', 'bank:0:0', 'mine')));

    const out = join(cluster.directory, 'results');
    const running = scriptorium('stress', '--cluster', cluster.clusterFile, '--seconds', '1', '--out-dir', out);
    await until('keys of the run', async () => ((await read('DBSIZE')) === ':1\r\n' ? undefined : true));
    await cluster.process((await cluster.leader()).id).killHard();
    const { code, stdout, stderr } = await running;

    assert.equal(code, 0, stdout + stderr);
    assert.match(readFileSync(join(out, 'history.jsonl'), 'utf8'), /"client":"watcher1",.*"ending":"answered"/);
    const load = ['--queue-depth', '4', '--seconds', '1', '--warmup-seconds', '0'];
    const measured = await succeed('bench', '--cluster', cluster.clusterFile, ...load, '--details');
    assert.match(measured, /^Durable synthetic writes/m);
    assert.match(measured, /^a on .* MiB\/s .* MiB\/s$/m, 'the disk and the link were measured');
    assert.match(measured, /^Limit +(?! |.*the lead has moved)/m);
    const plain = await scriptorium('bench', '--workers', workers.join(), ...load);
    assert.match(plain.stderr, /BAD_CERTIFICATE: .*a certificate is required.*; give --tls/);
    assert.deepEqual([await read('DBSIZE'), await read('GET', 'bank:0:0')], [':1\r\n', '$4\r\nmine\r\n']);
    await context.test(
      'a long run writes its report as it goes, outlives its terminal, and can be interrupted',
      async () => {
        const directory = temporaryDirectory();
        const args = ['stress', '--cluster', cluster.clusterFile, '--seconds', '3600', '--out-dir', directory];
        const child = spawn(process.execPath, [PROGRAM, ...args], { env: environment(), signal: context.signal });
        const exited = once(child, 'exit');
        const stored = (): StressResult => JSON.parse(readFileSync(join(directory, 'timeline.json'), 'utf8'));
        await until('the first report', () => existsSync(join(directory, 'report.html')) || undefined);
        assert.deepEqual([stored().verdict, stored().isFinished], ['unknown', false]);
        child.stdout.destroy();
        child.stderr.destroy();
        child.kill('SIGHUP');
        child.kill('SIGINT');
        assert.deepEqual(await exited, [1, null]);
        assert.ok(stored().isFinished);
        assert.match(stored().report, /stopped early; nothing wrong/);
      },
    );
  }));
