/**
 * Tests a release that changes a command, as it is rolled out over three real nodes and rolled back. Each test continues
 * with the cluster that the test before it has left.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { silentLogger as logger } from '../../../src/base/log.ts';
import { type EmbeddedNode, type NodeCode, planRollback, rollBack, startNode } from '../../../src/index.ts';
import { machineClient } from '../../../src/machine.ts';
import { freePorts } from '../../../src/net/free-ports.ts';
import { ROOT } from '../../harness/root.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { LONG_DEADLINE as LONG } from './rig.ts';

const root = temporaryDirectory();
symlinkSync(join(ROOT, 'node_modules'), join(root, 'node_modules'));

function release(name: string, { field = '', amount = '1', revision = 1, more = '' }): URL {
  const source = `import { defineMachine } from 'scriptorium/machine'; import * as v from 'valibot';
    export default defineMachine({ name: 'shop', ${more} state: () => ({ stock: 100, visits: 0 }),
      commands: (command) => ({
        order: command(v.object({ user: v.string()${field} }), (state, input) => (state.stock -= ${amount}), { revision: ${revision} }),
        visit: command((state) => ++state.visits),
      }),
      queries: (query) => ({ stock: query((state) => state.stock) }) });`;
  writeFileSync(join(root, name), source);
  return pathToFileURL(join(root, name));
}

const withQuantity = { field: ', quantity: v.optional(v.number(), 1)', amount: 'input.quantity', revision: 2 };
const FIRST = release('first.mjs', {});
const SECOND = release('second.mjs', { ...withQuantity, more: 'version: 2, migrations: { 2: (old) => old },' });
const FAULTY = release('faulty.mjs', {
  ...withQuantity,
  more: 'version: 3, migrations: { 2: (old) => old.no.such, 3: (old) => old },',
});

const peers = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
const nodes: EmbeddedNode[] = [];
after(() => Promise.all(nodes.map((node) => node.stop())));

async function start(at: number, machine: URL): Promise<EmbeddedNode> {
  const place = { directory: join(root, `data-${at}`), address: peers[at], peers };
  nodes[at] = await startNode({ ...place, machine, insecure: true, electionTimeoutMillis: 1500, logger });
  return nodes[at];
}

async function restart(at: number, machine: URL): Promise<EmbeddedNode> {
  await nodes[at]!.stop();
  const node = await start(at, machine);
  await node.ready(LONG);
  return node;
}

async function untilCode(node: EmbeddedNode, holds: (code: NodeCode) => boolean): Promise<void> {
  while (node.code === null || !holds(node.code)) await once(node, 'code');
}

const order = (node: EmbeddedNode, input: object, options = {}) => node.commands.order!(input, { ...LONG, ...options });
const stock = (node: EmbeddedNode) => node.queries.stock!(undefined, LONG);
const FIVE = { user: 'ada', quantity: 5 };
const NOT_EXECUTED = { code: 'CODE_DIFFERS', outcome: 'not-executed' };

/** Makes a changed call, and resolves with its error. The deadline is short, so a busy host may need another attempt. */
async function refusalAt(node: EmbeddedNode): Promise<string> {
  for (;;) {
    const error = await order(node, FIVE, { deadlineMillis: 200 }).then(assert.fail as never, (thrown) => thrown);
    assert.equal(error.outcome, 'not-executed');
    if (error.code === 'CODE_DIFFERS') return error.message;
  }
}

let visits = 0;
async function assertServesUnchanged(node: EmbeddedNode, left: number): Promise<void> {
  assert.deepEqual([await node.commands.visit!(undefined, LONG), await stock(node)], [++visits, left]);
}

test('before the release, a field that the schema would drop is refused', async () => {
  for (const at of [0, 1, 2]) await start(at, FIRST);
  await nodes[0]!.deployed(LONG);
  assert.equal(await order(nodes[0]!, { user: 'bob' }, { idempotencyKey: 'first' }), 99);
  await assert.rejects(order(nodes[0]!, FIVE), { code: 'INVALID_INPUT', message: /quantity: .* would drop it/ });
});

test('the first new copy', async (context) => {
  await nodes[0]!.stop();
  const node = await start(0, SECOND);
  // This call is made before the node knows which code runs.
  const early = assert.rejects(order(node, { user: 'early' }), { ...NOT_EXECUTED, message: /the node is stopping/ });

  await context.test('becomes ready, and serves what is unchanged', async () => {
    await node.ready(LONG);
    await assertServesUnchanged(node, 99);
  });

  await context.test('refuses the changed command at its deadline, and names the nodes with the old code', async () => {
    const reason = `the deploy waits for ${peers.slice(1).sort().join(', ')} to be restarted with this code`;
    await untilCode(node, (code) => code.reason === reason);
    assert.match(await refusalAt(node), new RegExp(`has revision 1 of it, and not 2; ${reason}$`));
    await assert.rejects(node.deployed({ deadlineMillis: 1 }), { code: 'CODE_DIFFERS', message: /to be restarted/ });
  });

  await context.test(
    'answers a repeat of a key that the old code has executed, through any of its clients',
    async () => {
      assert.equal(
        await machineClient(node).commands.order!({ user: 'bob' }, { ...LONG, idempotencyKey: 'first' }),
        99,
      );
    },
  );

  await context.test('stops without waiting for the calls that wait for the deploy', async () => {
    const deployed = assert.rejects(node.deployed(), { code: 'CLOSED' });
    await node.stop({ drainMillis: 600_000 });
    await Promise.all([early, deployed]);
    await restart(0, SECOND);
  });
});

test('while the last old copy is down, the old code serves, and the changed command waits for that copy', async () => {
  await restart(1, SECOND);
  await nodes[2]!.stop();
  for (const node of nodes.slice(0, 2)) {
    await untilCode(node, ({ reason }) => reason === `the deploy waits for ${peers[2]}, where no worker answers`);
    assert.match(await refusalAt(node), /where no worker answers$/);
    await assertServesUnchanged(node, 99);
  }
  assert.equal(await order(await restart(2, FIRST), { user: 'bob' }), 98);
});

test('when the last copy has the new code, the waiting calls run under it, and each node is told', async () => {
  const waiting = order(nodes[0]!, FIVE, { deadlineMillis: 300_000 });
  const event = untilCode(nodes[1]!, ({ state }) => state === 'running');
  await restart(2, SECOND);
  await Promise.all([event, ...nodes.map((node) => node.deployed())]);
  assert.equal(await waiting, 93);
});

test('a copy that comes back with the old code is served by the new rules', async () => {
  assert.equal(await order(await restart(2, FIRST), { user: 'bob' }), 92);
});

test('after a rollback, the new copies refuse the changed command at once, and serve the rest', async () => {
  const where = { workers: peers };
  await rollBack(await planRollback(1, where), where);
  const node = nodes[0]!;
  await assert.rejects(order(node, FIVE), { ...NOT_EXECUTED, message: /an operator has replaced this code/ });
  await assert.rejects(node.deployed(), { code: 'CHANGE_REFUSED' });
  await assertServesUnchanged(node, (await stock(nodes[2]!)) as number);
});

test('every node learns that the deploy of its code was refused, and why', async () => {
  await Promise.all(nodes.map((node) => node.stop()));
  for (const at of [0, 1, 2]) await start(at, FAULTY);
  const message = /the deploy was refused: faulty\.mjs has failed on a copy of the state/;
  for (const node of nodes) {
    await assert.rejects(node.deployed(), { code: 'CHANGE_REFUSED', message });
    await assert.rejects(order(node, FIVE), { ...NOT_EXECUTED, message });
  }
});
