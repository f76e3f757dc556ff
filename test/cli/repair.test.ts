/**
 * Runs `scriptorium repair` on copies of a journal directory in which the tests damage single bytes. The command must
 * report what it would do, and change no more than its flags allow.
 */

import assert from 'node:assert/strict';
import { closeSync, cpSync, openSync, readdirSync, readFileSync, readSync, rmSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { before, describe, test } from 'node:test';
import { DurableLog, repairDirectory } from '../../src/journal.ts';
import { ScribeNode } from '../../src/node/scribe/node.ts';
import { type InspectReport, inspectDirectory } from '../../src/storage/journal.ts';
import { scriptorium } from '../../src/tools/cluster/command.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { damage, open } from '../storage/logs.ts';
import { freshJournal, makeBatch, TestJournal } from '../storage/temporary.ts';
import { runHere, succeedHere } from './in-process.ts';

const BATCHES = 5;
const ENTRY_BYTES = 1000;
const SEGMENT = 'segment-0000000000000001.log';

/** What `repair --json` prints. */
interface RepairOutput {
  readonly verdict: string;
  readonly failure: { readonly error: { readonly code: string } } | null;
  readonly headers: readonly string[];
  readonly cut: {
    readonly segment: string;
    readonly offset: number;
    readonly keeps: readonly { readonly sublog: number; readonly tail: { readonly index: number } }[];
    readonly loses: {
      readonly bytes: number;
      readonly batches: readonly { readonly sublog: number; readonly from: number; readonly to: number }[];
      readonly votes: boolean;
    };
  } | null;
  readonly repaired?: { readonly headers: readonly string[]; readonly setAside: readonly string[] };
}

describe('repair', () => {
  const healthy = join(temporaryDirectory(), 'healthy');
  let blocks: InspectReport['blocks'] = [];
  /** The blocks that hold a batch, one batch each. The other blocks are seals. */
  let batches: InspectReport['blocks'] = [];

  before(async () => {
    const opened = await freshJournal(healthy);
    for (let index = 1; index <= BATCHES; index += 1)
      await opened.durable(opened.journal.append(makeBatch({ firstIndex: index, entryBytes: ENTRY_BYTES })));
    await opened.journal.close();
    ({ blocks } = await inspectDirectory(healthy));
    batches = blocks.filter(({ contentBytes }) => contentBytes > ENTRY_BYTES);
    assert.equal(batches.length, BATCHES);
  });

  /** Returns a copy of the healthy directory in which `change` has altered bytes of the segment. */
  const damaged = (change: (alter: (offset: number, length: number, to: (bytes: Buffer) => void) => void) => void) => {
    const directory = join(temporaryDirectory(), 'damaged');
    cpSync(healthy, directory, { recursive: true });
    const file = openSync(join(directory, SEGMENT), 'r+');
    change((offset, length, to) => {
      const bytes = Buffer.alloc(length);
      readSync(file, bytes, 0, length, offset);
      to(bytes);
      writeSync(file, bytes, 0, length, offset);
    });
    closeSync(file);
    return directory;
  };
  const flip = (bytes: Buffer): void => {
    bytes[0]! ^= 1;
  };
  /** Erases the seals after the last batch. As after a kill, nothing then shows that this batch was durable. */
  const unseal = (alter: (offset: number, length: number, to: (bytes: Buffer) => void) => void): void => {
    for (const { offset, blockBytes } of blocks.filter((block) => block.offset > batches.at(-1)!.offset))
      alter(offset, blockBytes, (bytes) => bytes.fill(0));
  };
  const contents = (directory: string): Map<string, Buffer> =>
    new Map(
      readdirSync(directory)
        .filter((name) => name !== 'LOCK')
        .map((name) => [name, readFileSync(join(directory, name))]),
    );
  const repair = async (
    directory: string,
    ...flags: readonly string[]
  ): Promise<{ output: RepairOutput; code: number | null }> => {
    const { stdout, code } = await runHere('repair', '--json', '--dir', directory, ...flags);
    return { output: JSON.parse(stdout), code };
  };
  const tailOf = async (directory: string): Promise<number> => {
    const { journal } = await TestJournal.open(directory);
    const { index } = journal.sublog(0).tail;
    await journal.close();
    return index;
  };

  test('a healthy directory needs no repair', async () => {
    const stdout = await succeedHere('repair', '--dir', healthy);
    assert.match(stdout, /^verdict +clean\nto do +nothing: the directory opens as it is\n$/);
  });

  test('S06: a torn tail needs no repair', async () => {
    const last = batches.at(-1)!;
    const directory = damaged((alter) => {
      unseal(alter);
      alter(last.offset + 512, last.blockBytes - 512, (bytes) => bytes.fill(0));
    });
    // This journal was closed, so its superblock records the last block. After a kill during that write it would not.
    rmSync(join(directory, 'WITNESS'));
    const before = contents(directory);
    const { output, code } = await repair(directory, '--apply');
    assert.equal(code, 0);
    assert.equal(output.verdict, 'torn');
    assert.equal(output.cut, null);
    assert.deepEqual(contents(directory), before);
  });

  test('S07: an uncertain tail is cut only with --apply and the reported place', async (context) => {
    const last = batches.at(-1)!;
    const directory = damaged((alter) => {
      unseal(alter);
      alter(last.offset + 64 + 8, 1, flip);
    });
    const before = contents(directory);
    const place = `${SEGMENT}:${last.offset}`;
    await context.test('repair without both flags reports what a cut would lose and changes nothing', async () => {
      for (const flags of [[], ['--apply'], ['--cut', place]]) {
        const { output, code } = await repair(directory, ...flags);
        assert.equal(code, 5);
        assert.equal(output.failure?.error.code, 'UNCERTAIN_TAIL');
        assert.equal(`${output.cut?.segment}:${output.cut?.offset}`, place);
        assert.deepEqual(output.cut?.loses.batches, [{ sublog: 0, from: BATCHES, to: BATCHES }]);
        assert.deepEqual(output.cut?.keeps, [{ sublog: 0, tail: { index: BATCHES - 1, term: 1 } }]);
        assert.deepEqual(contents(directory), before);
      }
    });
    await context.test('the table shows the flags for the cut and the entries that it loses', async () => {
      const table = await runHere('repair', '--dir', directory);
      assert.match(table.stdout, new RegExp(`cut +only on demand: --cut ${place} --apply\n`));
      assert.match(table.stdout, /loses .*entries 5 to 5 of sublog 0/);
    });
    await context.test('repair refuses a cut at another place', async () => {
      const elsewhere = `${SEGMENT}:${last.offset + 4096}`;
      const wrong = await runHere('repair', '--dir', directory, '--apply', '--cut', elsewhere);
      assert.equal(wrong.code, 2);
      assert.match(wrong.stderr, /^scriptorium: BAD_OPTION: --cut: [^\n]+\n$/);
    });
    await context.test("the embedded log's repairDirectory refuses a scribe's directory", async () => {
      await assert.rejects(repairDirectory(directory, { segment: SEGMENT, offset: last.offset }), {
        code: 'WRONG_IDENTITY',
      });
    });
    assert.deepEqual(contents(directory), before);

    await context.test('repair with both flags cuts the tail and keeps a copy of the segment', async () => {
      const { output, code } = await repair(directory, '--apply', '--cut', place);
      assert.equal(code, 0);
      assert.equal(output.verdict, 'clean');
      assert.deepEqual(output.repaired?.setAside, [`${SEGMENT}.corrupt`]);
      assert.deepEqual(readFileSync(join(directory, `${SEGMENT}.corrupt`)), before.get(SEGMENT));
      assert.equal(await tailOf(directory), BATCHES - 1);
    });
  });

  test('S08: a cut drops a corrupt block and all after it, and the scribe then refuses to start', async () => {
    const block = batches[1]!;
    const directory = damaged((alter) => alter(block.offset + 64 + 8, 1, flip));
    const { output } = await repair(directory);
    assert.equal(output.failure?.error.code, 'CORRUPT');
    assert.deepEqual(output.cut?.loses.batches, [{ sublog: 0, from: 2, to: BATCHES }]);
    const { code } = await repair(directory, '--apply', '--cut', `${SEGMENT}:${block.offset}`);
    assert.equal(code, 0);
    assert.equal(await tailOf(directory), 1);
    const started = ScribeNode.start({ directory, host: '127.0.0.1', port: 0 }).then((scribe) => scribe.stop());
    await assert.rejects(started, { code: 'CORRUPT', message: /was cut.*unsafe-recover/ });
  });

  test('S01: repair restores a damaged copy of a segment header without losing anything', async () => {
    const directory = damaged((alter) => alter(4096 + 60, 1, flip));
    const before = await repair(directory);
    assert.equal(before.code, 5);
    assert.deepEqual(before.output.headers, [SEGMENT]);
    const { output, code } = await repair(directory, '--apply');
    assert.equal(code, 0);
    assert.deepEqual([output.repaired?.headers, output.headers], [[SEGMENT], []]);
    assert.deepEqual(contents(directory), contents(healthy));
  });

  test('S41: repair refuses a directory that another process has open', async () => {
    const directory = damaged(() => {});
    const { journal } = await TestJournal.open(directory);
    const { code, stderr } = await scriptorium('repair', '--apply', '--dir', directory);
    assert.equal(code, 3);
    assert.match(stderr, /^scriptorium: LOCKED: [^\n]+\n$/);
    await journal.close();
  });
});

describe('repair and `log print`, for a DurableLog with a damaged entry', () => {
  async function damagedLog(): Promise<string> {
    const directory = temporaryDirectory();
    await using log = await open(directory);
    for (const word of ['first', 'rotten', 'third']) await log.append(Buffer.from(word));
    await log.close();
    damage(directory, 'rotten');
    return directory;
  }
  const print = (directory: string, ...flags: string[]) => runHere('log', 'print', '--dir', directory, ...flags);

  test('the plan states the loss of both choices, and nothing is given up without its number', async () => {
    const directory = await damagedLog();
    for (const flags of [[], ['--apply'], ['--mark-lost', '1']]) {
      const { code, stdout } = await runHere('repair', '--dir', directory, ...flags);
      assert.match(
        stdout,
        /--mark-lost 1 --apply.*\n +loses entry 2 of log 0\n.*--truncate 2 --apply.*\n.*entries 2 to 3/,
      );
      assert.equal(code, 5);
    }
    const { code, stderr } = await runHere('repair', '--dir', directory, '--truncate', '1', '--apply');
    assert.deepEqual([code, /would lose 2 entries, not 1/.test(stderr)], [2, true]);
    const printed = await print(directory);
    assert.deepEqual([printed.stdout, /CORRUPT.*scriptorium repair/.test(printed.stderr)], ['first\n', true]);
  });

  test('--mark-lost keeps the other entries, and the printer says what is missing', async () => {
    const directory = await damagedLog();
    const repaired = await succeedHere('repair', '--dir', directory, '--mark-lost', '1', '--apply');
    assert.match(repaired, /saved the log as it was in \S+before-repair-1/);
    const { code, stdout, stderr } = await print(directory);
    assert.deepEqual([code, stdout, /marked entry 2 of log 0 as lost/.test(stderr)], [5, 'first\nthird\n', true]);
    const last = await print(directory, '--from-index', '3', '--format', 'json');
    assert.deepEqual([last.code, JSON.parse(last.stdout)], [0, { log: 0, index: 3, text: 'third' }]);
  });

  test('--truncate leaves a log that opens, and a copy where it was asked for', async () => {
    const directory = await damagedLog();
    const copy = temporaryDirectory();
    await succeedHere('repair', '--dir', directory, '--truncate', '2', '--apply', '--copy-to', copy);
    await using log = await DurableLog.open({ directory });
    await log.append(Buffer.from('new'));
    assert.equal((await print(directory)).stdout, 'first\nnew\n');
    assert.equal((await print(copy, '--from-index', '3')).stdout, 'third\n');
  });
});
