/** The steps of docs/operating/certificates.md, carried out in a cluster while clients write. */

import { Client } from '../../src/node/client/client.ts';
import type { Cluster } from '../../src/tools/cluster/cluster.ts';
import { until } from '../../src/tools/cluster/until.ts';
import { operate } from '../cli/in-process.ts';
import type { Writers } from './writers.ts';

export const connect = (cluster: Cluster, tls?: string): Promise<Client> =>
  Client.connect({ workers: cluster.workers.map(({ address }) => address), tls });

/** Resolves when no worker answers this client any more. */
export const untilOut = (client: Client): Promise<boolean> =>
  until('a client to be out', () =>
    client.status({ deadlineMillis: 1000 }).then(
      () => undefined,
      () => true,
    ),
  );

/** Moves a running cluster, and the writers, from plain connections to TLS with certificates. */
export async function changeOver(cluster: Cluster, writers: Writers): Promise<void> {
  await operate(cluster, 'certificate', 'init');
  for (const { id } of cluster.workers) await cluster.certify('worker', id);
  await writers.more();
  for (const { id } of cluster.scribes) {
    await cluster.process(id).stop();
    await cluster.startScribe(id);
    await writers.more();
  }
  for (const { id } of cluster.workers) {
    await cluster.process(id).stop();
    await cluster.startWorker(id);
    await writers.more();
  }
  await using plain = writers.client;
  writers.client = await connect(cluster, await cluster.certify('client', 'shop'));
  await writers.more();
  await operate(cluster, 'certificate', 'require');
  await untilOut(plain);
  await writers.more();
}

export async function replaceAuthority(cluster: Cluster, writers: Writers): Promise<void> {
  for (const step of [['replace-ca'], ['renew', '--all'], ['replace-ca', '--finish']]) {
    await operate(cluster, 'certificate', ...step);
    await writers.more();
  }
}
