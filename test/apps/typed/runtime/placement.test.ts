/** Tests the rules that depend on where a typed machine runs: the keys of its shard, and the sizes of its tables. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import * as z from 'zod';
import { PLACE, PLACEMENT_COMMAND, type Placement, UNPLACED } from '../../../../src/apps/placement/format.ts';
import { placementService } from '../../../../src/apps/placement/service.ts';
import { shardOf } from '../../../../src/base/shard-of.ts';
import type { MemoryUse } from '../../../../src/core/types.ts';
import { defineMachine, machineClient } from '../../../../src/machine.ts';
import { sharded } from '../../../../src/node/client/sharded.ts';
import type { BuiltInStateMachine } from '../../../../src/node/machine/built-in-contract.ts';
import { testMachines } from '../../../../src/testing.ts';
import { Running } from './running.ts';

const MEBIBYTE = 1024 * 1024;

const billingWith = (shardKeys: Record<string, string | true | null>) =>
  defineMachine({
    name: 'billing',
    idempotency: { windowMillis: 1000 },
    state: () => ({ charged: [] as string[] }),
    commands: (command) => ({
      charge: command(z.object({ tenant: z.string(), item: z.string() }), ({ charged }, { item }) =>
        charged.push(item),
      ),
      receipt: command((_state, _input, { random }) => Array.from({ length: 10_000 }, random)),
    }),
    queries: (query) => ({
      charged: query(z.string(), ({ charged }) => charged),
      count: query(({ charged }) => charged.length),
    }),
    shardKeys,
  });
const billing = billingWith({ charge: 'tenant', receipt: null, charged: true });

/** Runs the leader's service beside a machine. `settle` does what the worker does within a second. */
function led(running: Running, given: Partial<Placement>) {
  const worker = { memory: null as MemoryUse | null, isDue: false, commands: 0 };
  const report = (): void => service.applied?.(running.machine.report?.().placement);
  const service = placementService(
    {
      client: {
        ...running.service,
        async propose(command) {
          worker.commands++;
          const applied = await running.service.propose(command);
          report();
          return applied;
        },
      },
      memory: () => worker.memory,
      wakeAt: () => (worker.isDue = true),
      resumeWrites() {},
    },
    given,
  );
  async function settle(): Promise<void> {
    report();
    service.checkAlarms?.();
    if (worker.isDue) await service.wake?.();
    worker.isDue = false;
  }
  report();
  return { worker, service, settle };
}

describe('`shardKeys`', () => {
  test('routes commands, queries and watches, in the order of the calls', async () => {
    await using tested = testMachines({ billing: { machine: billing, shards: 3 } });
    const machine = tested.machines.billing;
    const input = { tenant: 'acme', item: 'a' };
    const calls = [machine.commands.charge(input)];
    input.item = 'b';
    calls.push(machine.commands.charge(input));
    await calls[0];
    calls.push(machine.commands.charge({ tenant: 'acme', item: 'c' }));
    assert.deepEqual(await Promise.all(calls), [1, 2, 3]);
    assert.deepEqual(machine.shard('acme').state().charged, ['a', 'b', 'c']);
    assert.deepEqual(await machine.queries.charged('acme'), ['a', 'b', 'c']);
    for await (const charged of machine.watch.charged('acme')) if (charged.length === 3) break;
    await assert.rejects(machine.queries.count(), { code: 'BAD_OPTION', message: /give count no key.*queryAll/ });
    await assert.rejects(machine.commands.charge({ item: 'd' } as never), { code: 'INVALID_INPUT', message: /tenant/ });
  });

  test('lets each call that waits for the keys have its own deadline and signal', async () => {
    const running = new Running(billing);
    let answer = (): void => {};
    const asked = new Promise<void>((resolve) => (answer = resolve));
    const slow = { ...running.service, read: (query: Uint8Array) => asked.then(() => running.service.read(query)) };
    const { queries } = machineClient<typeof billing>(sharded('billing', [slow, { ...slow }]));
    const aborting = new AbortController();
    const [hasty, aborted, patient] = [
      { deadlineMillis: 1 },
      { signal: aborting.signal },
      { deadlineMillis: 600_000 },
    ].map((options) => queries.charged('acme', options));
    aborting.abort();
    await Promise.all([hasty, aborted].map((call) => assert.rejects(call!, { code: 'DEADLINE_BEFORE_SEND' })));
    answer();
    assert.deepEqual(await patient, []);
    await assert.rejects(Reflect.get(queries, 'chargd')(), /no command or query chargd/);
  });

  test('lets only one shard accept a key, also after a restart', async () => {
    await using tested = testMachines({ billing: { machine: billing, shards: 3 } });
    const other = tested.machines.billing.shards[(shardOf('acme', 3) + 1) % 3]!;
    const refusal = { code: 'INVALID_INPUT', outcome: 'not-executed', message: /belongs to shard/ };
    await other.restart();
    await assert.rejects(other.commands.charge({ tenant: 'acme', item: 'a' }), refusal);
    await assert.rejects(other.queries.charged('acme'), refusal);
    assert.equal(await other.queries.count(), 0);
  });

  test('a client learns that a deploy has changed a key', async () => {
    await using tested = testMachines({ billing: { machine: billing, shards: 2 } });
    const machine = tested.machines.billing;
    const item = ['a', 'd'].find((key) => shardOf(key, 2) !== shardOf('acme', 2))!;
    await machine.commands.charge({ tenant: 'acme', item });
    for (const shard of machine.shards) await shard.deploy(billingWith({ charge: 'item', receipt: null }));
    await assert.rejects(machine.commands.charge({ tenant: 'acme', item }), { code: 'INVALID_INPUT' });
    await machine.commands.charge({ tenant: 'acme', item });
    assert.deepEqual(await machine.queryAll.count(), [1, 1]);
  });

  test('a shard admits no command until it knows its position', async () => {
    const { service, settle, worker } = led(new Running(billing), { position: 1, shards: 2 });
    assert.match(service.admit?.(1) ?? '', /which keys are its own/);
    await settle();
    await settle();
    assert.deepEqual([service.admit?.(1), worker.commands], [null, 1]);
  });

  test('must name every command, and nothing else', () => {
    assert.throws(() => billingWith({ charge: 'tenant' }), /lacks the command receipt/);
    assert.throws(() => billingWith({ charge: 'tenant', receipt: null, chargd: true }), /no such command or query/);
    assert.throws(() => billingWith({ charge: 'tenant', receipt: true }), /takes no input/);
    const receives = [{ from: 'billing', event: 'sold', command: 'charge', key: 'item' }];
    assert.throws(() => testMachines({ billing: { machine: billing, shards: 2, receives } }), /make them equal/);
  });
});

describe('the table of idempotency keys', () => {
  const limitOf = ({ machine }: Running): number | undefined =>
    (machine as BuiltInStateMachine).measureBounds?.(0).find(({ name }) => name === 'idempotency-bytes')?.limit;

  test('takes its size from the memory, on every worker', async () => {
    const running = new Running(billing);
    const { settle, worker } = led(running, {});
    worker.memory = { share: 0.1, limitBytes: 4096 * MEBIBYTE };
    await settle();
    assert.deepEqual([limitOf(running), worker.commands], [168 * MEBIBYTE, 0]);
    worker.memory = { share: 0.1, limitBytes: 64 * MEBIBYTE };
    await settle();
    assert.deepEqual([running, new Running(billing, running)].map(limitOf), [16 * MEBIBYTE, 16 * MEBIBYTE]);
    let keys = 0;
    while (running.call('receipt', undefined, `key ${keys}`)[0] === 'returned') keys++;
    assert.ok(keys > 100 && keys < (16 * MEBIBYTE) / 80_000, `${keys} keys fit`);
  });

  test('gives up the keys that linger, and only those, before the memory is full', async () => {
    const running = new Running(billing);
    const { settle, worker } = led(running, {});
    const charge = (key: string) => running.call('charge', { tenant: 'acme', item: key }, key)[1];
    charge('old');
    running.nowMillis += 2000;
    charge('new');
    worker.memory = { share: 0.5, limitBytes: 4096 * MEBIBYTE };
    await settle();
    assert.deepEqual([charge('old'), charge('new')], [1, 2]);
    worker.memory = { ...worker.memory, share: 0.7 };
    await settle();
    assert.deepEqual([charge('old'), charge('new')], [3, 2]);
  });

  test('no client can place a machine where no shard is', () => {
    const bytes = Buffer.from(PLACE.encode({ ...UNPLACED, position: 1, shards: 2 }));
    assert.equal(bytes[0], PLACEMENT_COMMAND.place);
    assert.throws(() => new Running(billing).apply(bytes.fill(0, 2, 3)), /a position that no shard has/);
  });
});
