/** Links that stay open between questions for a status. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { StatusLinks } from '../../src/rpc/status-links.ts';
import { ANYBODY } from '../../src/rpc/status-queries.ts';
import { ScriptedWorker } from '../client/scripted-worker.ts';

/** Asks the worker, has it answer with this term, and returns what `ask` made of it. */
async function askOnce(links: StatusLinks, worker: ScriptedWorker, term: number): Promise<unknown> {
  const asked = links.ask([worker.address]);
  const { request, answer } = await worker.request();
  answer({ kind: 'statusReply', request: request.request, status: { term } });
  return await asked;
}

test('a server is asked again over the same link, and over a new one when that has ended', async () => {
  await using worker = await ScriptedWorker.start();
  worker.welcomeAll();
  const links = new StatusLinks(ANYBODY);
  assert.deepEqual(await askOnce(links, worker, 1), [{ term: 1 }]);
  assert.deepEqual(await askOnce(links, worker, 2), [{ term: 2 }]);
  assert.equal(worker.greetings, 1);

  const unanswered = links.ask([worker.address]);
  await worker.request();
  worker.dropLinks();
  assert.deepEqual(await unanswered, [null]);
  await worker.parting();
  assert.deepEqual(await askOnce(links, worker, 3), [{ term: 3 }]);
  assert.equal(worker.greetings, 2);

  assert.deepEqual(await links.ask([]), []);
  await worker.parting();
});

test('a link that is no longer wanted when it opens is closed', async () => {
  await using worker = await ScriptedWorker.start();
  const links = new StatusLinks(ANYBODY);
  const asked = links.ask([worker.address]);
  const welcome = await worker.greeting();
  links.keepOnly([]);
  welcome();
  assert.deepEqual(await asked, [null]);
  await worker.parting();
});

test('an address that is named twice gets one link', async () => {
  await using worker = await ScriptedWorker.start();
  worker.welcomeAll();
  const links = new StatusLinks(ANYBODY);
  const asked = links.ask([worker.address, worker.address]);
  const { request, answer } = await worker.request();
  answer({ kind: 'statusReply', request: request.request, status: { term: 1 } });
  assert.deepEqual(await asked, [{ term: 1 }, { term: 1 }]);
  assert.equal(worker.greetings, 1);
  links.keepOnly([]);
});
