/** The steps of docs/operating/certificates.md, carried out in a cluster while clients write. */
import assert from 'node:assert/strict';
import { Client } from '../../src/client/client.ts';
import type { Cluster } from '../../src/tools/cluster/cluster.ts';
import { scriptorium } from '../../src/tools/cluster/command.ts';
import { until } from '../../src/tools/cluster/until.ts';
import type { Writers } from './writers.ts';

/** Called after each step. The next step waits for it. */
export type AfterStep = (step: string) => Promise<void>;

/** Returns what the command has printed. */
export async function run(cluster: Cluster, ...words: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await scriptorium(...words, '--cluster', cluster.clusterFile);
  assert.equal(code, 0, stderr);
  return stdout;
}

export const connect = (cluster: Cluster, tls?: string): Promise<Client> =>
  Client.connect({ workers: cluster.workers.map(({ address }) => address), tls });

/** Resolves when no worker answers this client any more, to the time of the last answer in milliseconds since 1970. */
export async function untilOut(client: Client): Promise<number> {
  let answeredMillis = Date.now();
  return await until('a client to be out', async () => {
    try {
      await client.status({ deadlineMillis: 1000 });
    } catch {
      return answeredMillis;
    }
    answeredMillis = Date.now();
    return undefined;
  });
}

/** Gives certificates to a cluster that has none, and to the writers. */
export async function changeOver(cluster: Cluster, writers: Writers, after: AfterStep): Promise<void> {
  await run(cluster, 'certificate', 'init');
  for (const { id } of cluster.workers) await cluster.certify('worker', id);
  await after('certificate init');
  for (const { id } of cluster.scribes) {
    await cluster.process(id).stop();
    await cluster.startScribe(id);
    await after(`restart of scribe ${id}`);
  }
  for (const { id } of cluster.workers) {
    await cluster.process(id).stop();
    await cluster.startWorker(id);
    await after(`restart of worker ${id}`);
  }
  await using plain = writers.client;
  writers.client = await connect(cluster, await cluster.certify('client', 'shop'));
  await after('a client with a certificate');
  await run(cluster, 'certificate', 'require');
  await untilOut(plain);
  await after('certificate require');
}

export async function replaceAuthority(cluster: Cluster, after: AfterStep): Promise<void> {
  for (const step of [['replace-ca'], ['renew', '--all'], ['replace-ca', '--finish']]) {
    await run(cluster, 'certificate', ...step);
    await after(`certificate ${step.join(' ')}`);
  }
}
