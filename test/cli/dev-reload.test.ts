/** `dev` takes the code of its state machine when a file of it is saved, and keeps the state. */
import assert from 'node:assert/strict';
import type { ChildProcess } from 'node:child_process';
import { on, once } from 'node:events';
import { mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { after, before, describe, test } from 'node:test';
import { Client } from '../../src/index.ts';
import { reservePortBlock } from '../../src/net/free-ports.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { firstLine, start } from './program.ts';

const TAKEN = /serves as it is saved/;

const counter = (labelFrom: string, onRestore = ''): string => `
  import { label } from '${labelFrom}';
  export default () => {
    let count: number = 0;
    return {
      apply: () => Buffer.from(String(++count)),
      read: () => Buffer.from(label + ' ' + count),
      snapshot: () => [Buffer.from(String(count))],
      restore([piece]) { ${onRestore}; count = Number(Buffer.from(piece)); },
    };
  };`;
const label = (text: string): string => `export const label = '${text}';`;

describe('dev with a state machine that is edited', { timeout: 120_000 }, () => {
  const folder = temporaryDirectory();
  const at = (name: string): string => join(folder, name);
  let basePort: number;
  let dev: ChildProcess;
  let notes: AsyncIterator<string[]>;
  let client: Client;

  function save(name: string, text: string): void {
    mkdirSync(dirname(at(name)), { recursive: true });
    writeFileSync(at(name), text);
  }

  async function startDev(): Promise<void> {
    const size = ['--scribe-count', '1', '--base-port', String(basePort)];
    dev = start('dev', '--dir', at('data'), '--machine', at('counter.ts'), ...size);
    notes = on(createInterface({ input: dev.stderr! }), 'line');
    await firstLine(dev);
    client = await Client.connect({ workers: [20, 30].map((offset) => `127.0.0.1:${basePort + offset}`) });
  }

  async function stopDev(): Promise<void> {
    await client.close();
    dev.kill('SIGTERM');
    assert.deepEqual(await once(dev, 'close'), [0, null]);
  }

  async function says(pattern: RegExp): Promise<void> {
    while (!pattern.test((await notes.next()).value[0]));
  }

  const answer = async (): Promise<string> => Buffer.from(await client.read(Buffer.alloc(0))).toString();

  before(async () => {
    basePort = await reservePortBlock();
    save('counter.ts', counter('./label.js'));
    save('label.ts', label('first'));
    await startDev();
    await client.propose(Buffer.from('count'));
  });
  after(() => stopDev());

  test('takes an imported file that is saved by rename', async () => {
    save('label.ts.new', label('renamed'));
    renameSync(at('label.ts.new'), at('label.ts'));
    await says(TAKEN);
    assert.equal(await answer(), 'renamed 1');
  });

  test('says where a syntax error is, and why the state is not taken, while the old code serves', async () => {
    save('label.ts', 'export const = 1;');
    await says(/the old code goes on serving: .*label\.ts:1:14/);
    save('label.ts', label('refused'));
    save('counter.ts', counter('./label.js', 'throw new Error("no migration")'));
    await says(/the old code goes on serving: .*no migration/);
    assert.equal(await answer(), 'renamed 1');
  });

  test('ends on the last of many saves, of a file that was imported before its directory was there', async () => {
    save('counter.ts', counter('./texts/label.ts'));
    await says(/Could not resolve/);
    for (let version = 1; version <= 40; version++) {
      save('texts/label.ts', label(`save ${version}`));
      await client.propose(Buffer.from('count'));
      await new Promise((resolve) => setTimeout(resolve, 10)); // so that saves fall into a swap
    }
    do await says(TAKEN);
    while ((await answer()) !== 'save 40 41');
  });

  test('after a restart, runs what is on the disk, though a swap has replaced that code before', async () => {
    await stopDev();
    save('counter.ts', counter('./label.js'));
    save('label.ts', label('first'));
    await startDev();
    await says(TAKEN);
    assert.equal(await answer(), 'first 41');
  });
});
