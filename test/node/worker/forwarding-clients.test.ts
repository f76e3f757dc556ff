/** Tests the clients through which a learner forwards calls, while leadership moves between two `ScriptedWorker`s. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { Calls } from '../../../src/node/client/calls.ts';
import { EncodedCommands } from '../../../src/node/client/encoded-commands.ts';
import type { Proposed } from '../../../src/node/client/results.ts';
import { ForwardingClients } from '../../../src/node/worker/proposals/forwarding-clients.ts';
import { encodeResults } from '../../../src/wire/results.ts';
import { CLUSTER, ScriptedWorker } from '../client/scripted-worker.ts';

const NOTHING = encodeResults([{ failed: false, bytes: new Uint8Array(0) }]);

/** Forwards a command to the leader at `address`, as a learner does. */
const passOn = (forwarding: ForwardingClients, address: string, name: string): Promise<Proposed> =>
  new Calls().start({}, (call) => {
    void forwarding.to(address).then((client) => {
      client.passOn(call, EncodedCommands.of([Buffer.from(name)]), (error) => call.reject(error));
    });
  });

describe('a learner that forwards calls', () => {
  test('N13: gets each answer from the worker that it sent the call to, whoever has led since', async () => {
    await using one = await ScriptedWorker.welcoming();
    await using other = await ScriptedWorker.welcoming();
    const forwarding = new ForwardingClients({ clusterId: CLUSTER, security: undefined });
    const calls: Promise<Proposed>[] = [];
    const asked: Awaited<ReturnType<ScriptedWorker['request']>>[] = [];
    for (const leader of [one, other, one, other, one]) {
      calls.push(passOn(forwarding, leader.address, 'command'));
      asked.push(await leader.request());
    }
    for (const [position, { request, answer }] of asked.entries())
      answer({ kind: 'proposed', request: request.request, firstIndex: 10 + position, count: 1, results: NOTHING });
    const answers = await Promise.all(calls);
    assert.deepEqual(
      answers.map(({ firstIndex }) => firstIndex),
      [10, 11, 12, 13, 14],
    );
    await forwarding.close();
  });

  test('N13: closes its oldest link when many changes of leader leave calls unanswered', async () => {
    await using one = await ScriptedWorker.welcoming();
    await using other = await ScriptedWorker.welcoming();
    const forwarding = new ForwardingClients({ clusterId: CLUSTER, security: undefined });
    const oldest = assert.rejects(passOn(forwarding, one.address, 'command'), {
      code: 'CONNECTION_LOST',
      outcome: 'unknown',
    });
    await one.request();
    const parted = one.parting();
    const rest: Promise<void>[] = [];
    for (let changes = 0; changes < 10; changes++) {
      const leader = changes % 2 === 0 ? other : one;
      rest.push(assert.rejects(passOn(forwarding, leader.address, 'command'), { outcome: 'unknown' }));
      await leader.request();
    }
    await parted;
    await oldest;
    await forwarding.close();
    await Promise.all(rest);
  });
});
