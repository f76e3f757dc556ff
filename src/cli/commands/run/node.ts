/** `node`: runs a scribe and a worker in one process, on one port. It is the command-line form of `startNode`. */

import { adminOfNode } from '../../../ops/admin/nodes.ts';
import { startByPeers } from '../../by-peers.ts';
import { defineCommand } from '../../command.ts';
import { createLogger } from '../../logger.ts';
import { address, addresses, badOption, directoryPath, filePath } from '../../options/options.ts';
import { scribeRole, storageOptions } from './scribe.ts';
import { runWorker, workerOptions } from './worker.ts';

export const node = defineCommand({
  name: 'node',
  examples: [
    '--dir data --machine scriptorium/logs --http 127.0.0.1:4437',
    '--dir /data --address a:7101 --peers a:7101,b:7101,c:7101 --secret-file /secret/token',
  ],
  options: {
    dir: directoryPath({ description: 'Directory for the log; it is made if it is missing.' }),
    address: address({
      description:
        "Address at which others reach this node; by default the peer with this host's name, or a loopback port " +
        'if there are no peers.',
    }),
    listen: address({
      description:
        'Address to listen on; by default --address if that is a loopback address, otherwise its port on all ' +
        'interfaces.',
    }),
    peers: addresses({
      description: 'Addresses of all nodes, with or without this one; omit it for a cluster of one node.',
    }),
    secretFile: filePath({
      description: 'File with the secret from which all certificates are made; a single node on loopback needs none.',
    }),
    ...storageOptions,
    ...workerOptions,
  },
  isServer: true,
  async run(settings) {
    if (settings.dir === undefined) throw badOption('--dir is needed');
    const log = createLogger('node', settings.logLevel);
    const scribe = scribeRole({ ...settings, maxLeaseMillis: settings.leaseMillis }, settings.dir, log);
    return await runWorker('node', settings, log, async (worker) => {
      const running = await startByPeers(settings, { scribe, worker }, log);
      if (running === null) return null;
      const { servers, ended } = running;
      return {
        node: servers.worker!,
        ended,
        admin: (ports) => adminOfNode(servers, ports),
        stop: () => servers.stop(),
      };
    });
  },
});
