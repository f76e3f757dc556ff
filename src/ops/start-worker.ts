/** A worker in the user's own program, started from the cluster file. */
import { hostname } from 'node:os';
import { checkArgument, OBJECT, TEXT } from '../base/options.ts';
import { MAX_ID_LENGTH } from '../core/limits.ts';
import { WorkerNode } from '../node/worker/node.ts';
import type { WorkerNodeOptions } from '../node/worker/options.ts';
import { contactsOf, readClusterFile } from './operator/files/cluster-file.ts';

/** Options of `startWorker`: those of `WorkerNode.start`, without what the cluster file says. */
export interface StartWorkerOptions extends Omit<WorkerNodeOptions, 'clusterId' | 'scribes' | 'workerId' | 'host'> {
  /**
   * Name of the worker, for people. With `tls`, it must be the one in the certificate.
   * @defaultValue the name of this host and the port, such as `web-1-7120`
   */
  readonly workerId?: string;
  /**
   * Address to listen on. Any but a loopback address needs `tls` or `insecure`.
   * @defaultValue `127.0.0.1`
   */
  readonly host?: string;
}

/** Leaves room for the port in an id. */
const MAX_HOST_CHARACTERS = MAX_ID_LENGTH - ':65535'.length;

/**
 * Starts a worker in this process, for the cluster of a file that `scriptorium init` or `dev` has written. The file is read
 * once. It does not wait for scribes: calls do, until their deadline.
 * @example
 *   const machine = { module: new URL('./seats.js', import.meta.url) };
 *   await startWorker('data/cluster.json', { port: 7120, machine });
 * @throws Like `readClusterFile` and `WorkerNode.start`.
 */
export async function startWorker(clusterFile: string, options: StartWorkerOptions): Promise<WorkerNode> {
  checkArgument('clusterFile', clusterFile, TEXT);
  checkArgument('options', options, OBJECT);
  const file = await readClusterFile(clusterFile);
  const hostName = hostname()
    .replaceAll(/[^\w.-]/g, '')
    .slice(0, MAX_HOST_CHARACTERS);
  const { workerId = `${hostName}-${options.port}`, host = '127.0.0.1' } = options;
  return await WorkerNode.start({ ...options, workerId, host, clusterId: file.clusterId, scribes: contactsOf(file) });
}
