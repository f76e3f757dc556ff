/** `stress --cluster` and `bench --cluster` work on a cluster that others run and harm, and leave the keys of its users as they were. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { decodeAnswer, encodeCommand, encodeQuery } from '../../../src/apps/kv/format.ts';
import { Client } from '../../../src/node/client/client.ts';
import { Cluster } from '../../../src/tools/cluster/cluster.ts';
import { scriptorium } from '../../../src/tools/cluster/command.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { operate } from '../../cli/program.ts';

const words = (...all: readonly string[]): Buffer[] => all.map((word) => Buffer.from(word));

test('a cluster with certificates that loses its leader is valid, can be measured, and has only the keys of its users afterwards', () =>
  Cluster.with({ tls: true, workers: 2 }, async (cluster) => {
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
    const load = ['--outstanding', '4', '--seconds', '1', '--warmup-seconds', '0'];
    const measured = await operate(cluster, 'bench', ...load);
    assert.match(measured, /^syncs, bytes /m, 'the scribes were asked too');
    assert.match(measured, /^Records of 256 bytes of synthetic load/);
    assert.match(measured, /\(leads\).* MB\/s +same host$/m, 'the disk was measured');
    assert.match(measured, /^stages, p50 .*\n4 at once /m);
    assert.match(measured, /^limit +4 at once: (?!the network)/m);
    const plain = await scriptorium('bench', '--workers', workers.join(), ...load);
    assert.match(plain.stderr, /BAD_CERTIFICATE: .*wants a certificate.*; --tls names/);
    assert.deepEqual([await read('DBSIZE'), await read('GET', 'bank:0:0')], [':1\r\n', '$4\r\nmine\r\n']);
  }));
