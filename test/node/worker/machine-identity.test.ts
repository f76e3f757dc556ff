/** Tests that a state machine is identified by its `name`, and not by the name of its file. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { type Bundle, namingCommand } from '../../../src/node/machine/code.ts';
import { CodeLibrary } from '../../../src/node/machine/programs/library.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { writeTree } from '../../harness/temporary.ts';
import { startHost } from '../machine/hosts.ts';
import { buy, deployed, SAVING, startCluster } from './releases.ts';

/** Writes a byte-level state machine to `file`. It adds `price` for each command, and answers with the sum. */
function till(file: string, name: string | undefined, price: number): URL {
  const source = `export default () => {
    let owed = 0;
    const now = () => Buffer.from(String(owed));
    return { name: ${JSON.stringify(name)}, apply() { owed += ${price}; return now(); }, read: now, ${SAVING.sound} };
  };`;
  return pathToFileURL(join(writeTree({ [file]: source }), file));
}

test('a machine keeps its state and its name when it moves to a file with another name', async (context) => {
  const cluster = await startCluster(context);
  await buy(await cluster.start(0, till('till.ts', 'till', 10)));
  const worker = await cluster.start(0, till('cashier.mjs', 'till', 1));
  await deployed(worker);
  assert.equal(await buy(worker), '11');
  assert.equal(worker.status().machine, 'till');
});

const OTHER_MACHINE = {
  code: 'CODE_MISSING',
  message: /the log is for the state machine "till", and this worker runs "stock"/,
};

test('a machine with another name does not restore a snapshot, though its file has the same name', async (context) => {
  const cluster = await startCluster(context);
  const first = await cluster.start(0, till('machine.mjs', 'till', 10));
  await buy(first);
  await first.takeSnapshot();
  const other = await cluster.start(0, till('machine.mjs', 'stock', 1));
  await assert.rejects(Promise.reject(await other.failed), OTHER_MACHINE);
  assert.equal(await buy(await cluster.start(0, till('machine.mjs', 'till', 10))), '20');
});

test('a machine with another name does not apply the log, though its file has the same name', async () => {
  const logged = await CodeLibrary.open({ module: till('machine.mjs', 'till', 10) });
  const host = await startHost({ module: till('machine.mjs', 'stock', 1) });
  host.library.fetch = async (code) => (await logged.programOf(code)) as Bundle;
  await assert.rejects(host.upgradeCode(namingCommand('machine.mjs', logged.own), 2), OTHER_MACHINE);
  assert.equal(host.isNamed, false);
});

test('a machine without a name gets one by a deploy, and cannot lose it again', async (context) => {
  const cluster = await startCluster(context);
  const first = await cluster.start(0, till('till.mjs', undefined, 10));
  await buy(first);
  assert.equal(first.status().machine, 'unnamed state machine');
  const named = await cluster.start(0, till('named.mjs', 'till', 1));
  await deployed(named);
  assert.equal(named.status().machine, 'till');

  const unnamed = await cluster.start(0, till('till.mjs', undefined, 100));
  const refusal = await until('a refusal', () => unnamed.status().deploy?.refusal ?? undefined);
  assert.match(refusal, /the state belongs to the machine till, and this code has no name/);
  assert.equal(await buy(unnamed), '11');
});

test("a machine in another file accepts an older snapshot that records only a file's name", async () => {
  const host = await startHost({ module: till('till.js', 'till', 1) });
  await host.upgradeCode(namingCommand('till.ts'), 0);
  assert.equal(host.isNamed, true);
});
