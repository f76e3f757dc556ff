/** Tests a rollout over programs that call their own worker, from `startWorker`, while the scribe runs elsewhere. */
import assert from 'node:assert/strict';
import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { silentLogger as logger } from '../../../src/base/log.ts';
import { startNode, startWorker } from '../../../src/index.ts';
import { machineClient } from '../../../src/machine.ts';
import { freePorts } from '../../../src/net/free-ports.ts';
import { ROOT } from '../../harness/root.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { LONG_DEADLINE as LONG } from './rig.ts';

const root = temporaryDirectory();
symlinkSync(join(ROOT, 'node_modules'), join(root, 'node_modules'));

function release(price: number): { module: URL } {
  const path = join(root, `shop-${price}.mjs`);
  writeFileSync(
    path,
    `import { defineMachine } from 'scriptorium/machine';
    export default defineMachine({ name: 'shop', state: () => ({ visits: 0 }),
      commands: (command) => ({ buy: command(() => ${price}, { revision: ${price} }), visit: command((state) => ++state.visits) }) });`,
  );
  return { module: pathToFileURL(path) };
}

test("a changed call on a program's own worker waits for the deploy, and an unchanged call is served", async () => {
  const [scribePort, ...ports] = await freePorts(4);
  const peers = [`127.0.0.1:${scribePort}`];
  const common = { insecure: true, electionTimeoutMillis: 1500, logger };
  await using _scribe = await startNode({
    directory: join(root, 'data'),
    address: peers[0],
    peers,
    roles: ['scribe'],
    ...common,
  });
  const start = (at: number, price: number) =>
    startWorker({ peers }, { port: ports[at]!, machine: release(price), ...common });
  await using old = await start(0, 1);
  assert.equal(await machineClient(old).commands.buy!(undefined, LONG), 1);

  await using stopped = await start(1, 2);
  const { commands } = machineClient(stopped);
  assert.equal(await commands.visit!(undefined, LONG), 1);
  const refusal = { code: 'CODE_DIFFERS', outcome: 'not-executed', message: /has revision 1 of it/ };
  const refused = assert.rejects(commands.buy!(undefined, LONG), refusal);
  assert.equal(await commands.visit!(undefined, LONG), 2);
  await stopped.stop();
  await refused;

  await using next = await start(2, 2);
  const waiting = machineClient(next).commands.buy!(undefined, { deadlineMillis: 300_000 });
  await old.stop();
  assert.equal(await waiting, 2);
});
