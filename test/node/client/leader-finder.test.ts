/**
 * Tests how a client finds a worker: standby connections, dialling several addresses at once, and the list of known
 * workers. `ScriptedWorker`s play the workers.
 */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { selectTransport } from '../../../src/net/links/transport/select.ts';
import { Connection } from '../../../src/net/rpc/connection.ts';
import type { WorkerStatus } from '../../../src/net/status/status.ts';
import { Client } from '../../../src/node/client/client.ts';
import { firstToAnswer, KnownWorkers } from '../../../src/node/client/leader-finder.ts';
import { encodeRequest } from '../../../src/wire/client-protocol.ts';
import { CLUSTER, ScriptedWorker } from './scripted-worker.ts';

const REFUSAL = { kind: 'failure', code: 'NOT_LEADER', outcome: 'not-executed', message: 'elsewhere' } as const;

async function refuse(worker: ScriptedWorker, leader: ScriptedWorker | null): Promise<void> {
  const { request, answer } = await worker.request();
  assert.equal(request.kind, 'propose');
  const code = leader === null ? 'BAD_BATCH' : 'NOT_LEADER';
  answer({ ...REFUSAL, code, request: request.request, leader: leader?.address ?? null });
}

/** Redirects one proposal from `from` to `to` and back, and then fails it. */
async function sendAround(client: Client, from: ScriptedWorker, to: ScriptedWorker): Promise<void> {
  const proposed = assert.rejects(client.propose(new Uint8Array(1)), { code: 'BAD_BATCH' });
  await refuse(from, to);
  await refuse(to, from);
  await refuse(from, null);
  await proposed;
}

/** Returns a client that uses `first`, and has a standby connection to each of the other workers. */
async function linked(first: ScriptedWorker, ...others: ScriptedWorker[]): Promise<Client> {
  const workers = [first, ...others];
  const client = await Client.connect({ workers: workers.map(({ address }) => address) });
  const asked = client.status();
  first.welcomeAll(); // The other workers do not answer yet, so the client picks `first`.
  await first.answerStatus();
  await asked;
  for (const other of others) other.welcomeAll();
  for (const other of others) await sendAround(client, first, other);
  return client;
}

async function asks(client: Client, worker: ScriptedWorker): Promise<void> {
  const asked = client.status();
  await worker.answerStatus();
  assert.equal(((await asked) as WorkerStatus).workerId, worker.address);
}

describe('standby connections', () => {
  test('a read that its worker cannot reach the data for goes to another worker, and the client stays', async () => {
    await using first = await ScriptedWorker.start();
    await using second = await ScriptedWorker.start();
    await using client = await linked(first, second);
    const read = client.read(Uint8Array.of(1));
    const refused = await first.request();
    refused.answer({ ...REFUSAL, code: 'UNREACHABLE', request: refused.request.request, leader: null });
    const { request, answer } = await second.request();
    answer({ kind: 'queryReply', request: request.request, result: Uint8Array.of(7) });
    assert.deepEqual([...(await read)], [7]);
    await asks(client, first);
  });

  test('R9: a client fails over to a standby connection without a new handshake', async () => {
    const first = await ScriptedWorker.start();
    await using second = await ScriptedWorker.start();
    await using client = await linked(first, second);
    const { greetings } = second;
    await first[Symbol.asyncDispose]();
    await asks(client, second);
    assert.equal(second.greetings, greetings);
  });

  test('a client returns to a leader that has only closed the connection', async () => {
    await using first = await ScriptedWorker.start();
    await using second = await ScriptedWorker.start();
    await using client = await linked(first, second);
    first.dropLinks();
    await first.parting();
    const proposed = assert.rejects(client.propose(new Uint8Array(1)), { code: 'BAD_BATCH' });
    let refusals = 0;
    void (async () => {
      for (; ; refusals += 1) await refuse(second, first);
    })();
    await refuse(first, null);
    await proposed;
    assert.ok(refusals < 8, `the other worker has named the leader ${refusals} times`);
  });

  test('a client skips a standby whose process hangs', async () => {
    const first = await ScriptedWorker.start();
    await using second = await ScriptedWorker.start();
    await using third = await ScriptedWorker.start();
    await using client = await linked(first, second, third);
    second.hangs = true;
    await first[Symbol.asyncDispose]();
    await asks(client, third);
  });

  test('a redirected client uses its standby, and keeps the previous connection as a standby', async () => {
    await using first = await ScriptedWorker.start();
    await using second = await ScriptedWorker.start();
    await using client = await linked(first, second);
    const before = [first.greetings, second.greetings];
    await sendAround(client, first, second);
    assert.deepEqual([first.greetings, second.greetings], before);
  });

  test('an open connection stays open when the dialling that opened it is aborted', async () => {
    await using worker = await ScriptedWorker.welcoming();
    const dialling = new AbortController();
    const identity = { role: 'client', id: 'client', key: 'c0'.repeat(16), address: null } as const;
    const transport = await selectTransport('ws');
    const options = { transport, address: worker.address, clusterId: CLUSTER, identity };
    const connection = await Connection.open(options, dialling.signal);
    dialling.abort();
    const answered = connection.request((request) => encodeRequest({ kind: 'status', request }));
    await Promise.race([worker.answerStatus(), answered]);
    assert.equal((await answered).kind, 'statusReply');
    connection.close();
  });

  test('a client that is closed leaves no link behind', async () => {
    await using first = await ScriptedWorker.start();
    await using second = await ScriptedWorker.start();
    const client = await linked(first, second);
    await client.close();
    await Promise.all([first.parting(), second.parting()]);
  });
});

interface Dialled {
  readonly address: string;
}

/** A fake dialler for `firstToAnswer`. It records each address, and the test decides when and how each dial ends. */
class Exchange {
  readonly asked: string[] = [];
  readonly late: Dialled[] = [];
  #wanted: { readonly count: number; resolve(): void } | null = null;
  readonly #open = new Map<string, { resolve(dialled: Dialled): void; reject(error: Error): void }>();

  readonly open = (address: string): Promise<Dialled> => {
    this.asked.push(address);
    if (this.asked.length === this.#wanted?.count) this.#wanted.resolve();
    return new Promise((resolve, reject) => this.#open.set(address, { resolve, reject }));
  };

  answer(address: string): Dialled {
    const dialled = { address };
    this.#open.get(address)?.resolve(dialled);
    return dialled;
  }

  refuse(address: string): void {
    this.#open.get(address)?.reject(new Error(`${address} refuses`));
  }

  first(...addresses: string[]): Promise<Dialled> {
    return firstToAnswer(addresses, this.open, (late) => this.late.push(late));
  }

  /** Resolves when `count` addresses have been dialled. */
  dialled(count: number): Promise<void> {
    if (this.asked.length >= count) return Promise.resolve();
    return new Promise((resolve) => {
      this.#wanted = { count, resolve };
    });
  }
}

describe('firstToAnswer', () => {
  test('dials the next worker too while the first does not answer', async () => {
    const exchange = new Exchange();
    const first = exchange.first('a', 'b', 'c');
    await exchange.dialled(2);
    exchange.answer('b');
    assert.equal((await first).address, 'b');
  });

  test('reports a connection as late if it opens after another has won', async () => {
    const exchange = new Exchange();
    const first = exchange.first('a', 'b');
    await exchange.dialled(2);
    exchange.answer('b');
    await first;
    const late = exchange.answer('a');
    await new Promise((resolve) => setImmediate(resolve));
    assert.deepEqual(exchange.late, [late]);
  });

  test('dials the next worker after a refusal, and fails with the last refusal', async () => {
    const exchange = new Exchange();
    const first = exchange.first('a', 'b');
    const failed = assert.rejects(first, /b refuses/);
    exchange.refuse('a');
    await exchange.dialled(2);
    exchange.refuse('b');
    await failed;
  });
});

test('N18: a client remembers its initial addresses, and a bounded number of the newest learned ones', () => {
  const known = new KnownWorkers(['a:1', 'b:1']);
  for (let port = 1; port <= 1000; port++) assert.equal(known.learn(`w:${port}`), true);
  assert.equal(known.learn('w:1000'), false);
  assert.equal(known.learn('a:1'), false);
  const { addresses } = known;
  assert.deepEqual(addresses.slice(0, 4), ['a:1', 'b:1', 'w:1000', 'w:999']);
  assert.ok(addresses.length <= 34, `${addresses.length} are remembered`);
});

test('N18: a client does not forget an address that it keeps learning again', () => {
  const known = new KnownWorkers(['a:1']);
  for (let port = 1; port <= 100; port++) {
    known.learn(`w:${port}`);
    known.learn('faithful:1');
  }
  assert.ok(known.addresses.includes('faithful:1'));
});
