/** A client keeps to the cluster that answered first, whoever gets the addresses of its workers. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Client } from '../../../src/node/client/client.ts';
import { ScriptedWorker } from './scripted-worker.ts';

const OTHER = 'd2'.repeat(16);

async function answerStatus(worker: ScriptedWorker, status: string): Promise<void> {
  const { request, answer } = await worker.request();
  answer({ kind: 'statusReply', request: request.request, status });
}

test('after a restore at the same address, an old client is told so', async () => {
  await using worker = await ScriptedWorker.start();
  worker.welcomeAll();
  await using client = await Client.connect({ workers: [worker.address] });
  await Promise.all([client.status(), answerStatus(worker, 'old')]);
  worker.clusterId = OTHER;
  worker.dropLinks();
  await assert.rejects(client.status(), { code: 'WRONG_CLUSTER', outcome: 'not-executed' });
});

test('a learned address that another cluster has is not used, and ends no call', async () => {
  await using own = await ScriptedWorker.start();
  await using foreign = await ScriptedWorker.start();
  foreign.clusterId = OTHER;
  foreign.welcomeAll();
  void answerStatus(foreign, 'foreign');
  own.tellOf([foreign.address]);
  await using client = await Client.connect({ workers: [own.address] });
  await Promise.all([client.status(), own.greeting().then((welcome) => welcome()), answerStatus(own, 'own')]);
  own.dropLinks();
  const asked = client.status({ deadlineMillis: 60_000 });
  await Promise.race([asked, foreign.parting()]);
  own.welcomeAll();
  void answerStatus(own, 'own');
  assert.equal(await asked, 'own');
});
