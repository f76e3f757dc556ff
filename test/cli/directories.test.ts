/**
 * Runs the commands that create, inspect and lock a scribe's directory, as processes. A directory is formatted only
 * once and never over other files, and inspecting it changes nothing (S04, S05, S41).
 */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { cpSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { before, describe, test } from 'node:test';
import { reservePortBlock } from '../../src/net/free-ports.ts';
import { scriptorium } from '../../src/tools/cluster/command.ts';
import { formatCluster } from '../harness/formatted.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { firstLine, start, succeed } from './program.ts';

describe('directories', () => {
  const folder = temporaryDirectory();
  const cluster = join(folder, 'cluster');
  let port = 0;
  const peers = () => ['--peers', `127.0.0.1:${port},127.0.0.1:${port + 1}`];
  const scribeAt = (offset: number, id: string) => [
    ...[
      'scribe',
      '--dir',
      join(cluster, id),
      '--listen',
      `127.0.0.1:${port + offset}`,
      '--advertise',
      `127.0.0.1:${port + Number(id === 'b')}`,
    ],
    ...peers(),
  ];

  before(async () => {
    port = await reservePortBlock();
    await formatCluster(cluster, { a: `127.0.0.1:${port}`, b: `127.0.0.1:${port + 1}` });
  });

  /** Lists every file below a directory with its modification time and size, to show that nothing was changed. */
  const contents = (directory: string): readonly string[] =>
    readdirSync(directory, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map((entry) => join(entry.parentPath, entry.name))
      .map((path) => `${path} ${statSync(path).mtimeMs} ${statSync(path).size}`);

  test('inspect shows the identity and the first entry of a newly formatted scribe', async () => {
    const file = JSON.parse(readFileSync(join(cluster, 'cluster.json'), 'utf8'));
    assert.deepEqual(
      file.scribes.map((it: { scribeId: string }) => it.scribeId),
      ['a', 'b'],
    );
    const stdout = await succeed('inspect', '--json', '--dir', join(cluster, 'a'));
    const { identity, verdict, report } = JSON.parse(stdout);
    assert.deepEqual([identity.clusterId, identity.scribeId, verdict], [file.clusterId, 'a', 'clean']);
    assert.equal(report.batches, 1, 'the configuration is entry 1');
  });

  test('bench disk measures every mode and leaves the directory as it was', async () => {
    const before = contents(folder);
    const stdout = await succeed('bench', 'disk', '--json', '--writes', '10', '--dir', folder);
    const { rows } = JSON.parse(stdout);
    const working = rows.filter((row: { failure: string | null }) => row.failure === null);
    assert.deepEqual([...new Set(rows.map((row: { bytes: number }) => row.bytes))], [4096, 65536, 131072, 1048576]);
    for (const mode of ['fdatasync', 'dsync'])
      assert.ok(working.some((row: { writeMode: string }) => row.writeMode === mode));
    for (const row of working)
      assert.ok(row.p50Micros > 0 && row.p99Micros >= row.p50Micros && row.writesPerSecond > 0);
    assert.deepEqual(contents(folder), before);
  });

  test('a scribe never formats a directory with anything in it', async () => {
    const used = join(folder, 'used');
    mkdirSync(used);
    writeFileSync(join(used, 'thesis.txt'), 'two years');
    const address = `127.0.0.1:${port}`;
    const { code, stderr } = await scriptorium('scribe', '--dir', used, '--listen', address, '--peers', address);
    assert.equal(code, 3);
    assert.match(stderr, /^scriptorium: NOT_EMPTY: [^\n]*used[^\n]*\n$/m);
    assert.equal(readFileSync(join(used, 'thesis.txt'), 'utf8'), 'two years');
  });

  test('inspect and verify exit with 3 on a directory that is not formatted', async () => {
    mkdirSync(join(folder, 'empty'));
    for (const args of [['inspect'], ['verify']]) {
      const { code, stderr } = await scriptorium(...args, '--dir', join(folder, 'empty'));
      assert.equal(code, 3, args[0]);
      assert.match(stderr, /^scriptorium: NOT_FORMATTED: [^\n]*empty[^\n]*\n$/);
    }
  });

  test('a running scribe holds its directory and its port until SIGTERM stops it', async () => {
    const scribe = start(...scribeAt(0, 'a'), '--json');
    try {
      const ready = JSON.parse(await firstLine(scribe));
      assert.deepEqual(ready, {
        ready: true,
        id: 'a',
        pid: scribe.pid,
        address: `127.0.0.1:${port}`,
        dir: join(cluster, 'a'),
        admin: null,
      });
      const second = await scriptorium(...scribeAt(5, 'a'));
      assert.equal(second.code, 3);
      assert.match(second.stderr, new RegExp(`^scriptorium: LOCKED: [^\\n]*${scribe.pid}[^\\n]*\\n$`));
      const other = await scriptorium(...scribeAt(0, 'b'));
      assert.equal(other.code, 4);
      assert.match(other.stderr, /^scriptorium: PORT_IN_USE: [^\n]+\n$/);
      assert.equal(
        (await scriptorium('verify', '--dir', join(cluster, 'a'))).code,
        0,
        'verify can read the directory of a running scribe',
      );
    } finally {
      scribe.kill('SIGTERM');
    }
    const [code] = await new Promise<[number | null]>((resolve) =>
      scribe.once('close', (...ended) => resolve([ended[0]])),
    );
    assert.equal(code, 0);
  });

  test('a server exits with 4 and releases its directory and address when its second port is taken', async () => {
    const taken = createServer();
    await once(taken.listen(0, '127.0.0.1'), 'listening');
    const address = `127.0.0.1:${(taken.address() as AddressInfo).port}`;
    const running = start(...scribeAt(1, 'b'));
    try {
      const scribe = await scriptorium(...scribeAt(0, 'a'), '--admin', address);
      assert.equal(scribe.code, 4);
      assert.match(scribe.stderr, /^scriptorium: PORT_IN_USE: [^\n]+\n$/);
      await firstLine(running);
      const listen = `127.0.0.1:${port + 6}`;
      for (const [flag, free] of [
        ['--resp', '--admin'],
        ['--admin', '--resp'],
      ] as const) {
        const more = [flag, address, free, `127.0.0.1:${port + 7}`];
        const worker = await scriptorium(
          'worker',
          '--peers',
          `127.0.0.1:${port + 1}`,
          '--id',
          'w1',
          '--listen',
          listen,
          ...more,
        );
        assert.equal(worker.code, 4);
        assert.match(worker.stderr, /^scriptorium: PORT_IN_USE: [^\n]+\n$/);
      }
    } finally {
      taken.close();
      running.kill('SIGTERM');
      await once(running, 'close');
    }
  });

  test('S08 O08: verify detects a flipped bit in a block', async (context) => {
    const damaged = join(folder, 'damaged');
    cpSync(join(cluster, 'b'), damaged, { recursive: true });
    const name = readdirSync(damaged).find((entry) => entry.endsWith('.log'))!;
    const whole = readFileSync(join(damaged, name));
    // The first block follows the two copies of the segment's header and room for a checksum of every sector.
    const block = 8192 + whole.length / 128;
    const verifyFlipped = async (byte: number): Promise<Record<string, unknown>> => {
      const bytes = Buffer.from(whole);
      bytes[block + byte]! ^= 1;
      writeFileSync(join(damaged, name), bytes);
      const { code, stdout } = await scriptorium('verify', '--json', '--dir', damaged);
      assert.equal(code, 5);
      return JSON.parse(stdout);
    };
    await context.test('verify refuses damaged records and names their file and offset', async () => {
      const records = await verifyFlipped(70);
      assert.equal(records.verdict, 'refused');
      assert.equal(records.offset, block);
      assert.match(String(records.file), /\.log$/);
    });
    await context.test('verify reports a damaged block header as rebuilt', async () => {
      // The header of a block can be rebuilt from the block's records and from the next block.
      const header = await verifyFlipped(20);
      assert.equal(header.verdict, 'clean');
      assert.deepEqual([header.damagedBlocks, header.rebuiltBlocks], [1, 1]);
    });
  });
});
