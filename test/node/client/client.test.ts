/** Tests that a client reports the true outcome of each call. A `ScriptedWorker` plays the worker. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { ScriptoriumError } from '../../../src/base/errors.ts';
import type { MembershipChange } from '../../../src/core/membership.ts';
import { Backoff, Calls } from '../../../src/node/client/calls.ts';
import { Client } from '../../../src/node/client/client.ts';
import { EncodedCommands } from '../../../src/node/client/encoded-commands.ts';
import type { Proposed } from '../../../src/node/client/results.ts';
import { iterateEntries, sessionHeaderAt } from '../../../src/wire/batch/entries.ts';
import { type Failure, MAX_QUERY_BYTES, type ProposeRequest } from '../../../src/wire/client-protocol.ts';
import { encodeResults } from '../../../src/wire/results.ts';
import { ScriptedWorker } from './scripted-worker.ts';

const FAILURE: Failure = {
  kind: 'failure',
  request: 0,
  code: 'NO_LEADER',
  outcome: 'not-executed',
  message: 'no',
  leader: null,
};
const bytes = (text: string): Uint8Array => Buffer.from(text);
const commandsOf = (request: ProposeRequest): string[] =>
  [...iterateEntries(request.section)].map((entry) => Buffer.from(entry).toString());
const nothing = (count: number): Uint8Array =>
  encodeResults(Array.from({ length: count }, () => ({ failed: false, bytes: new Uint8Array(0) })));
/** Forwards a command once, as a learner does with a call from its own client. */
const passOn = (client: Client, name: string): Promise<Proposed> =>
  new Calls().start({}, (call) =>
    client.passOn(call, EncodedCommands.of([bytes(name)]), (error) => call.reject(error)),
  );

describe('a client', () => {
  test('C06: never sends a command that was aborted before the connection was open', async () => {
    await using worker = await ScriptedWorker.start();
    await using client = await Client.connect({ workers: [worker.address] });
    const controller = new AbortController();
    const first = client.propose(bytes('first'), { signal: controller.signal });
    const second = client.propose(bytes('second'));
    const welcome = await worker.greeting();
    controller.abort();
    await assert.rejects(first, { code: 'DEADLINE_BEFORE_SEND', outcome: 'not-executed' });
    welcome();
    worker.welcomeAll();
    const { request, answer } = await worker.request();
    assert.deepEqual(commandsOf(request as ProposeRequest), ['second']);
    answer({ kind: 'proposed', request: request.request, firstIndex: 5, count: 1, results: nothing(1) });
    assert.equal((await second).index, 5);
  });

  test('N05: reports an unknown outcome if the results do not match the proposal', async () => {
    await using worker = await ScriptedWorker.welcoming();
    await using client = await Client.connect({ workers: [worker.address] });
    const proposed = client.propose(bytes('command'));
    const { request, answer } = await worker.request();
    answer({ kind: 'proposed', request: request.request, firstIndex: 5, count: 2, results: nothing(2) });
    await assert.rejects(proposed, { code: 'BAD_FRAME', outcome: 'unknown' });
  });

  test('C01: resends a command under the same number if its answer was lost, and returns the first index', async () => {
    await using worker = await ScriptedWorker.welcoming();
    await using client = await Client.connect({ workers: [worker.address] });
    const proposed = client.propose(bytes('command'));
    const lost = await worker.request();
    worker.dropLinks();
    const { request, answer } = await worker.request();
    const [first, second] = [lost.request, request].map((each) => sessionHeaderAt((each as ProposeRequest).section, 0));
    assert.deepEqual(second, first);
    const results = Buffer.concat([Buffer.from([2, 9, 0, 0, 0, 5, 0, 0, 0, 0, 0, 0, 0]), bytes('x')]);
    answer({ kind: 'proposed', request: request.request, firstIndex: 8, count: 1, results });
    assert.deepEqual(await proposed, { index: 5, result: Buffer.from('x') });
  });

  test('C12: reports an unknown outcome for a command whose answer was lost, whatever refuses the retry', async () => {
    for (const code of ['BAD_OPTION', 'HALTED', 'NO_LEADER'] as const) {
      await using worker = await ScriptedWorker.welcoming();
      await using client = await Client.connect({ workers: [worker.address] });
      const proposed = client.propose(bytes('command'), { deadlineMillis: 300 });
      await worker.request();
      worker.dropLinks();
      const refuseAll = async (): Promise<never> => {
        for (;;) {
          const { request, answer } = await worker.request();
          answer({ ...FAILURE, request: request.request, code });
        }
      };
      void refuseAll();
      await assert.rejects(proposed, { outcome: 'unknown' }, code);
    }
  });

  test('is ready once its session is open', async () => {
    await using worker = await ScriptedWorker.start();
    await using client = await Client.connect({ workers: [worker.address] });
    await assert.rejects(client.ready({ deadlineMillis: 50 }), { code: 'DEADLINE_BEFORE_SEND' });
    worker.welcomeAll();
    await client.ready();
    await client.ready({ deadlineMillis: 1 });
  });

  test('C03: opens a new session after the workers have forgotten the old one', async () => {
    await using worker = await ScriptedWorker.welcoming();
    await using client = await Client.connect({ workers: [worker.address] });
    const forgotten = client.propose(bytes('one'));
    const first = await worker.request();
    const results = Buffer.from([4, 0, 0, 0, 0]);
    first.answer({ kind: 'proposed', request: first.request.request, firstIndex: 8, count: 1, results });
    await assert.rejects(forgotten, { code: 'SESSION_EXPIRED' });
    worker.openedAt = 9;
    const next = client.propose(bytes('two'));
    const second = await worker.request();
    assert.equal(sessionHeaderAt((second.request as ProposeRequest).section, 0)?.session, 9);
    second.answer({ kind: 'proposed', request: second.request.request, firstIndex: 10, count: 1, results: nothing(1) });
    assert.equal((await next).index, 10);
  });

  test('refuses invalid addresses and an invalid cluster id before it connects', async () => {
    const workers = ['127.0.0.1:7120'];
    for (const [option, bad] of [
      ['workers', { workers: [] }],
      ['workers', { workers: ['nowhere'] }],
      ['clusterId', { workers, clusterId: 'c1' }],
    ] as const)
      await assert.rejects(Client.connect(bad), { code: 'BAD_OPTION', message: new RegExp(`^${option}: `) });
  });

  test('C11: refuses an invalid deadline with the allowed range, and treats zero as already passed', async () => {
    await using client = await Client.connect({ workers: ['127.0.0.1:1'] });
    const proposed = (deadlineMillis: unknown): Promise<unknown> =>
      client.propose(bytes('command'), { deadlineMillis: deadlineMillis as number });
    for (const bad of [Number.NaN, '5', -1, null, Number.POSITIVE_INFINITY, 600_001]) {
      const refused = { code: 'BAD_OPTION', outcome: 'not-executed', message: /^deadlineMillis: .*1 to 600000$/ };
      await assert.rejects(proposed(bad), refused, String(bad));
    }
    await assert.rejects(proposed(0), { code: 'DEADLINE_BEFORE_SEND', outcome: 'not-executed' });
  });

  test('C04: refuses a command or query that is not a Uint8Array', async () => {
    await using client = await Client.connect({ workers: ['127.0.0.1:1'] });
    const none: unknown[] = ['text', [1, 2], new DataView(new ArrayBuffer(1)), 5, null, undefined];
    for (const bad of none as Uint8Array[]) {
      const refused = { code: 'BAD_OPTION', outcome: 'not-executed', message: /must be a Uint8Array/ };
      await assert.rejects(client.propose(bad), refused);
      await assert.rejects(client.proposeBatch([bytes('good'), bad]), refused);
      await assert.rejects(client.read(bad), refused);
    }
    const notAnArray = new Set([bytes('command')]) as unknown as Uint8Array[];
    await assert.rejects(client.proposeBatch(notAnArray), { code: 'BAD_OPTION', outcome: 'not-executed' });
  });

  test('C04: refuses a query that is too large, before it could break the connection', async () => {
    await using worker = await ScriptedWorker.start();
    await using client = await Client.connect({ workers: [worker.address] });
    const tooLarge = client.read(new Uint8Array(MAX_QUERY_BYTES + 1));
    await assert.rejects(tooLarge, { code: 'TOO_LARGE', outcome: 'not-executed' });
  });

  test('M06: does not retry a query that may have crashed a state machine', async () => {
    await using worker = await ScriptedWorker.welcoming();
    await using client = await Client.connect({ workers: [worker.address] });
    const read = client.read(bytes('query'));
    const { request, answer } = await worker.request();
    answer({ ...FAILURE, request: request.request, code: 'STATE_MACHINE_FAILED', outcome: 'unknown' });
    await assert.rejects(read, { code: 'STATE_MACHINE_FAILED' });
  });

  test('sends calls with different deadlines in one frame, and `evenIfFull` calls in another', async () => {
    await using worker = await ScriptedWorker.welcoming();
    await using client = await Client.connect({ workers: [worker.address] });
    await client.ready();
    const calls = { one: { deadlineMillis: 50_000 }, two: { deadlineMillis: 60_000 }, delete: { evenIfFull: true } };
    for (const [name, options] of Object.entries(calls)) client.propose(bytes(name), options).catch(() => {});
    for (const names of [['one', 'two'], ['delete']]) {
      const request = (await worker.request()).request as ProposeRequest;
      assert.deepEqual([commandsOf(request), request.evenIfFull], [names, names.includes('delete')]);
    }
  });

  test('C04: splits the calls of one tick if together they are too large for one batch', async () => {
    await using worker = await ScriptedWorker.start();
    await using client = await Client.connect({ workers: [worker.address] });
    const large = Array.from({ length: 4 }, () => new Uint8Array(1024 * 1024 - 64));
    const calls = [client.propose(bytes('small')), client.proposeBatch(large)];
    worker.welcomeAll();
    for (const count of [1, 4]) {
      const { request, answer } = await worker.request();
      assert.equal((request as ProposeRequest).count, count);
      answer({ kind: 'proposed', request: request.request, firstIndex: 5, count, results: nothing(count) });
    }
    await Promise.all(calls);
  });

  test('C08: waits for room when its calls overflow the outbox, and keeps the connection', async () => {
    await using worker = await ScriptedWorker.start();
    await using client = await Client.connect({ workers: [worker.address] });
    const large = new Uint8Array(1024 * 1024);
    const calls = Array.from({ length: 80 }, () => client.propose(large, { deadlineMillis: 60_000 }));
    const all = Promise.all(calls);
    worker.welcomeAll();
    const answered = (async () => {
      for (let firstIndex = 1; firstIndex <= calls.length; firstIndex++) {
        const { request, answer } = await worker.request();
        answer({ kind: 'proposed', request: request.request, firstIndex, count: 1, results: nothing(1) });
      }
    })();
    await Promise.race([all, answered]);
    assert.equal(new Set((await all).map(({ index }) => index)).size, 80);
  });

  test('C09: keeps asking other workers while the leader is slow to greet, and then uses the leader', async () => {
    await using other = await ScriptedWorker.welcoming();
    await using leader = await ScriptedWorker.start();
    await using client = await Client.connect({ workers: [other.address] });
    const proposed = client.propose(bytes('command'), { deadlineMillis: 60_000 });
    const refuse = async (): Promise<void> => {
      const { request, answer } = await other.request();
      answer({ ...FAILURE, request: request.request, code: 'NOT_LEADER', leader: leader.address });
    };
    await refuse();
    const welcome = await leader.greeting(); // The leader does not answer the handshake yet.
    await refuse(); // The client asks again, since another worker might lead by now.
    void (async () => {
      for (;;) await refuse();
    })();
    welcome();
    leader.welcomeAll();
    const { request, answer } = await leader.request();
    answer({ kind: 'proposed', request: request.request, firstIndex: 5, count: 1, results: nothing(1) });
    assert.equal((await proposed).index, 5);
  });

  test('P09: backs off, and reports "not executed", while a worker names an unreachable leader', async () => {
    const leader = await ScriptedWorker.start();
    const { address } = leader;
    await leader[Symbol.asyncDispose]();
    await using other = await ScriptedWorker.start();
    await using client = await Client.connect({ workers: [other.address] });
    other.welcomeAll();
    const controller = new AbortController();
    const proposed = client.propose(bytes('command'), { signal: controller.signal, deadlineMillis: 60_000 });
    const refuse = async (named: string): Promise<void> => {
      const { request, answer } = await other.request();
      answer({ ...FAILURE, request: request.request, code: 'NOT_LEADER', leader: named });
    };
    const end = performance.now() + 1000;
    let asked = 0;
    for (; asked < 2 || performance.now() < end; asked++) await refuse(address);
    assert.ok(asked < 200, `asked ${asked} times in a second`);

    // A call that ends while a request is in flight has the outcome "unknown". So end the call when the client has read
    // the last refusal, and waits for a handshake.
    await using silent = await ScriptedWorker.start();
    await refuse(silent.address);
    await other[Symbol.asyncDispose]();
    await silent.greeting();
    controller.abort();
    await assert.rejects(proposed, { code: 'DEADLINE_BEFORE_SEND', outcome: 'not-executed' });
  });

  test('N13: after closeWhenIdle, gets the answer to a forwarded call that was sent, and sends no more', async () => {
    await using worker = await ScriptedWorker.start();
    await using client = await Client.connect({ workers: [worker.address] });
    const sent = passOn(client, 'sent');
    (await worker.greeting())();
    const { request, answer } = await worker.request();
    const gathered = passOn(client, 'gathered');
    client.closeWhenIdle();
    await assert.rejects(gathered, { code: 'UNREACHABLE', outcome: 'not-executed' });
    answer({ kind: 'proposed', request: request.request, firstIndex: 5, count: 1, results: nothing(1) });
    assert.equal((await sent).firstIndex, 5);
    await worker.parting();
  });

  test('N13: after closeWhenIdle, does not send a forwarded call that was waiting for the connection', async () => {
    await using worker = await ScriptedWorker.start();
    await using other = await Client.connect({ workers: [worker.address] });
    const dialling = passOn(other, 'dialling');
    const welcome = await worker.greeting();
    other.closeWhenIdle();
    welcome();
    await assert.rejects(dialling, { code: 'UNREACHABLE', outcome: 'not-executed' });
    await worker.parting();
  });

  test('N13: gets the answer to a forwarded call from a leader that has since redirected another call', async () => {
    await using worker = await ScriptedWorker.start();
    await using next = await ScriptedWorker.start();
    await using client = await Client.connect({ workers: [worker.address] });
    const sent = passOn(client, 'sent');
    (await worker.greeting())();
    const first = await worker.request();
    const refused = passOn(client, 'refused');
    const second = await worker.request();
    second.answer({ ...FAILURE, request: second.request.request, code: 'NOT_LEADER', leader: next.address });
    await assert.rejects(refused, { code: 'NOT_LEADER', outcome: 'not-executed' });
    client.closeWhenIdle();
    first.answer({ kind: 'proposed', request: first.request.request, firstIndex: 5, count: 1, results: nothing(1) });
    assert.equal((await sent).firstIndex, 5);
    await worker.parting();
  });

  test('C06: on close, reports sent calls as unknown and unsent calls as not executed', async () => {
    await using worker = await ScriptedWorker.start();
    const client = await Client.connect({ workers: [worker.address] });
    const sent = client.propose(bytes('sent'));
    (await worker.greeting())();
    await worker.request();
    const gathered = client.propose(bytes('gathered'));
    const closed = client.close();
    await assert.rejects(sent, { code: 'CLOSED', outcome: 'unknown' });
    await assert.rejects(gathered, { code: 'CLOSED', outcome: 'not-executed' });
    await closed;
  });

  test('R31: goes to the leader that a halted worker names', async () => {
    await using halted = await ScriptedWorker.start();
    await using leader = await ScriptedWorker.start();
    await using client = await Client.connect({ workers: [halted.address] });
    const proposed = client.propose(bytes('command'));
    (await halted.greeting())();
    const refused = await halted.request();
    refused.answer({ ...FAILURE, request: refused.request.request, code: 'HALTED', leader: leader.address });
    (await leader.greeting())();
    const { request, answer } = await leader.request();
    answer({ kind: 'proposed', request: request.request, firstIndex: 5, count: 1, results: nothing(1) });
    assert.equal((await proposed).index, 5);
  });

  test('never retries a call that is settled', async () => {
    const calls = new Calls();
    const refusal = new ScriptoriumError('NOT_LEADER', 'elsewhere');
    let tries = 0;
    const closed = calls.start({}, (call) => {
      call.reject(new ScriptoriumError('CLOSED', 'closed'));
      call.retry(refusal, 0, () => tries++);
    });
    await assert.rejects(closed, { code: 'CLOSED' });
    await calls.start<void>({}, (call) => call.retry(refusal, 0, () => call.resolve()));
    assert.equal(tries, 0);
  });

  test('P27: refuses an invalid membership change before sending it', async () => {
    await using worker = await ScriptedWorker.start();
    await using client = await Client.connect({ workers: [worker.address] });
    const member = { scribeId: 'd', storageUuid: 'd', address: '127.0.0.1:1' };
    const noChanges: readonly unknown[] = [null, {}, { kind: 'bogus' }, { kind: 'add' }, { kind: 'add', member }];
    for (const change of noChanges)
      await assert.rejects(client.changeMembers(change as MembershipChange), {
        code: 'BAD_OPTION',
        outcome: 'not-executed',
        message: /^a change must be \{ kind: add \|/,
      });
  });

  test('P27: retries a membership change only if it had no leader, and otherwise reports its outcome', async () => {
    await using worker = await ScriptedWorker.start();
    await using client = await Client.connect({ workers: [worker.address] });
    const change = { kind: 'remove', scribeId: 'c' } as const;
    const answerNext = async (answer: Partial<Failure> | 'done') => {
      const { request, answer: reply } = await worker.request();
      assert.ok(request.kind === 'changeMembers');
      assert.deepEqual(request.change, change);
      if (answer === 'done') reply({ kind: 'membersChanged', request: request.request });
      else reply({ ...FAILURE, request: request.request, ...answer });
    };
    const done = client.changeMembers(change);
    worker.welcomeAll();
    // A worker that does not lead refuses the change without effect, so the client asks again.
    await answerNext({ code: 'NO_LEADER', outcome: 'not-executed' });
    await answerNext('done');
    await done;
    const refused = client.changeMembers(change);
    await answerNext({ code: 'CHANGE_REFUSED', outcome: 'not-executed', message: 'the last scribe cannot be removed' });
    await assert.rejects(refused, { code: 'CHANGE_REFUSED', outcome: 'not-executed', message: /last scribe/ });
    const lost = client.changeMembers(change);
    await answerNext({ code: 'LEADERSHIP_LOST', outcome: 'unknown' });
    await assert.rejects(lost, { code: 'LEADERSHIP_LOST', outcome: 'unknown' });
    const controller = new AbortController();
    const abandoned = client.changeMembers(change, { signal: controller.signal });
    await worker.request();
    controller.abort();
    await assert.rejects(abandoned, { code: 'ABORTED', outcome: 'unknown' });
  });
});

// A client stays with the cluster that answered first, even if another cluster takes over the workers' addresses.

const OTHER = 'd2'.repeat(16);

test('a client fails with WRONG_CLUSTER when a restored cluster takes over its address', async () => {
  await using worker = await ScriptedWorker.welcoming();
  await using client = await Client.connect({ workers: [worker.address] });
  await Promise.all([client.status(), worker.answerStatus('old')]);
  worker.clusterId = OTHER;
  worker.dropLinks();
  await assert.rejects(client.status(), { code: 'WRONG_CLUSTER', outcome: 'not-executed' });
});

test('a client skips a learned address that belongs to another cluster, without failing a call', async () => {
  await using own = await ScriptedWorker.start();
  await using foreign = await ScriptedWorker.start();
  foreign.clusterId = OTHER;
  foreign.welcomeAll();
  void foreign.answerStatus('foreign');
  own.tellOf([foreign.address]);
  await using client = await Client.connect({ workers: [own.address] });
  await Promise.all([client.status(), own.greeting().then((welcome) => welcome()), own.answerStatus('own')]);
  own.dropLinks();
  const asked = client.status({ deadlineMillis: 60_000 });
  await Promise.race([asked, foreign.parting()]);
  own.welcomeAll();
  void own.answerStatus('own');
  assert.equal(await asked, 'own');
});

// The backoff before a retry.

test('the backoff stays short for calls that fail together, and grows only if they fail again', () => {
  let now = 0;
  const backoff = new Backoff({ now: () => now });
  const longestOfMany = (): number => Math.max(...Array.from({ length: 100 }, () => backoff.next()));
  assert.ok(longestOfMany() < 3);
  for (let round = 0; round < 10; round += 1) now += 2 * longestOfMany();
  const longest = longestOfMany();
  assert.ok(longest >= 12.5 && longest < 37.5, `${longest}`);
  backoff.reset();
  assert.ok(longestOfMany() < 3);
});
