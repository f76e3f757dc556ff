/**
 * Tests that a client keeps its connection despite high latency, low bandwidth or a busy event loop. A relay that
 * delays and throttles bytes sits between the client and a `ScriptedWorker`.
 */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { freePorts } from '../../../src/net/free-ports.ts';
import { Client, type ClientOptions } from '../../../src/node/client/client.ts';
import { Relay } from '../../../src/tools/cluster/relay.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import type { LinkSpeed } from '../../../src/tools/cluster/wire.ts';
import { encodeResults } from '../../../src/wire/results.ts';
import { ScriptedWorker } from './scripted-worker.ts';

const DONE = encodeResults([{ failed: false, bytes: new Uint8Array(0) }]);
const MEBIBYTE = 1024 * 1024;

async function through(
  speed: LinkSpeed,
  use: (worker: ScriptedWorker, client: Client) => Promise<void>,
): Promise<void> {
  await using worker = await ScriptedWorker.welcoming();
  const [port] = await freePorts(1);
  const address = `127.0.0.1:${port}`;
  const relay = await Relay.start(address, worker.address, speed);
  try {
    await using client = await Client.connect({ workers: [address] });
    await use(worker, client);
  } finally {
    relay.close();
  }
}

/** Answers whatever is proposed from now on. */
async function answerAll(worker: ScriptedWorker): Promise<never> {
  for (let firstIndex = 1; ; firstIndex++) {
    const { request, answer } = await worker.request();
    answer({ kind: 'proposed', request: request.request, firstIndex, count: 1, results: DONE });
  }
}

describe('a client', () => {
  for (const delayMillis of [100, 300])
    test(`N19: reaches a worker that is ${delayMillis} ms away, and keeps the link`, () =>
      through({ delayMillis }, async (worker, client) => {
        void answerAll(worker);
        for (let turn = 0; turn < 3; turn++) await client.propose(new Uint8Array(1), { deadlineMillis: 60_000 });
        assert.equal(worker.greetings, 1);
      }));

  test('N19: keeps the connection while its own large commands are slow to upload', () =>
    through({ bytesPerSecond: MEBIBYTE }, async (worker, client) => {
      void answerAll(worker);
      const calls = Array.from({ length: 3 }, () =>
        client.propose(new Uint8Array(MEBIBYTE - 64), { deadlineMillis: 60_000 }),
      );
      await Promise.all(calls);
      assert.equal(worker.greetings, 1);
    }));

  test('N19: keeps the connection while a large answer is slow to download', () =>
    through({ bytesPerSecond: MEBIBYTE }, async (worker, client) => {
      const read = client.read(new Uint8Array(1), { deadlineMillis: 60_000 });
      const { request, answer } = await worker.request();
      answer({ kind: 'queryReply', request: request.request, result: new Uint8Array(2 * MEBIBYTE) });
      assert.equal((await read).length, 2 * MEBIBYTE);
      assert.equal(worker.greetings, 1);
    }));

  test('P35: connects and is answered while each turn of its event loop takes half a second', () =>
    through({}, async (worker, client) => {
      void answerAll(worker);
      let isBusy = true;
      const spin = (): void => {
        const end = performance.now() + 500;
        while (performance.now() < end);
        if (isBusy) setImmediate(spin);
      };
      spin();
      await client.propose(new Uint8Array(1), { deadlineMillis: 60_000 }).finally(() => {
        isBusy = false;
      });
      assert.equal(worker.greetings, 1);
    }));

  test('refuses an invalid responseTimeoutMillis', async () => {
    for (const responseTimeoutMillis of [0, 99, 60_001, Number.NaN, '400'] as number[]) {
      const options: ClientOptions = { workers: ['127.0.0.1:1'], responseTimeoutMillis };
      await assert.rejects(Client.connect(options), { code: 'BAD_OPTION', message: /^responseTimeoutMillis: / });
    }
  });
});

test('N18: a client outlives its first workers, because each worker reports the addresses of others', async () => {
  const all: ScriptedWorker[] = [];
  const begin = async (): Promise<ScriptedWorker> => {
    const worker = await ScriptedWorker.start();
    all.push(worker);
    worker.welcomeAll();
    return worker;
  };
  try {
    let serving = await begin();
    await using client = await Client.connect({ workers: [serving.address] });
    for (let round = 0; round < 4; round++) {
      const asked = client.status({ deadlineMillis: 60_000 });
      const { request, answer } = await serving.request();
      answer({ kind: 'statusReply', request: request.request, status: {} });
      await asked;
      const next = await begin();
      serving.tellOf([next.address]);
      await until('the client to link to the next worker', () => (next.greetings > 0 ? true : undefined));
      await serving[Symbol.asyncDispose]();
      serving = next;
    }
  } finally {
    for (const worker of all) await worker[Symbol.asyncDispose]();
  }
});
