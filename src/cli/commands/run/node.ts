/** `node`: runs a scribe and a worker in one process, on one port. It is the command-line form of `startNode`. */

import { scribeRole } from '../../../embed/scribe-role.ts';
import { startByPeers } from '../../by-peers.ts';
import { defineCommand } from '../../command.ts';
import { createLogger } from '../../logger.ts';
import { address, badOption, directoryPath } from '../../options/options.ts';
import { serverPeerOptions } from '../../options/peer-options.ts';
import { flagsOfRoles, serverSettingsIn } from '../../options/server-options.ts';
import { runWorker, workerOptions } from './worker.ts';

export const node = defineCommand({
  name: 'node',
  examples: [
    '--dir data --machine scriptorium/logs --http 127.0.0.1:4437',
    '--dir /data --address a:7101 --peers a:7101,b:7101,c:7101 --secret-file /secret/token',
  ],
  options: {
    dir: directoryPath({ description: 'Directory for the log. It is created if it does not exist.' }),
    address: address({
      description:
        "Address at which others reach this node. The default is the entry of --peers with this host's name, or a " +
        'loopback port if there are no peers.',
    }),
    listen: address({
      description:
        'Address to listen on. The default is the port of --address on all interfaces, or --address itself if that ' +
        'is a loopback address.',
    }),
    ...serverPeerOptions,
    ...flagsOfRoles('scribe'),
    ...workerOptions,
  },
  isServer: true,
  async run(settings) {
    if (settings.dir === undefined) throw badOption('--dir is needed');
    const log = createLogger('node', settings.logLevel);
    const scribe = scribeRole(settings.dir, serverSettingsIn(settings), log);
    return await runWorker('node', settings, log, async (worker) => {
      const running = await startByPeers(settings, { scribe, worker }, log);
      if (running === null) return null;
      const { servers, ended } = running;
      return {
        node: servers.worker!,
        ended,
        admin: ({ adminOfNode }, ports) => adminOfNode(servers, ports),
        stop: () => servers.stop(),
      };
    });
  },
});
