/** Rereads the cluster file while a worker cannot serve, because the scribes may have new addresses. */
import { isDeepStrictEqual } from 'node:util';
import { systemClock } from '../base/clock.ts';
import { contactsOf, readClusterFile } from '../ops/operator/files/cluster-file.ts';
import type { WorkerNode } from '../start-worker.ts';

const READ_AGAIN_MILLIS = 2000;

export function followFile(
  path: string,
  node: WorkerNode,
  known: { readonly clusterId: string; readonly scribes: readonly string[] },
): () => void {
  let { scribes } = known;
  let cancel = (): void => {};
  const poll = async (): Promise<void> => {
    if (node.whyNotReady() === null) return;
    const file = await readClusterFile(path).catch(() => null); // if the file is unreadable, keep the known addresses
    if (file === null || file.clusterId !== known.clusterId || isDeepStrictEqual(contactsOf(file), scribes)) return;
    scribes = contactsOf(file);
    node.setScribeAddresses(scribes);
  };
  const later = (): void => {
    cancel = systemClock.setTimer(READ_AGAIN_MILLIS, () => {
      later();
      void poll();
    });
  };
  later();
  return () => cancel();
}
