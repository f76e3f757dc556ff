/** `node`: a scribe and a worker in one process, on one port. It is `startNode` as a command. */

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
        'Where others reach it; by default the peer called like this host, or without peers a loopback port.',
    }),
    listen: address({ description: 'Address to listen on; by default a loopback --address, or its port everywhere.' }),
    peers: addresses({ description: 'All nodes, with or without this one; none for a cluster of one.' }),
    secretFile: filePath({
      description: 'File with the secret from which all certificates are made; needless for one node on loopback.',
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
