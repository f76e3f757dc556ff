/** `scribe`: runs a server that stores one copy of the log, until it is stopped or its journal fails. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { scribeRole } from '../../../embed/scribe-role.ts';
import { reserveDescriptors } from '../../../net/descriptor-budget.ts';
import { describeTransport } from '../../../net/links/links.ts';
import { loadAdminPort } from '../../admin-port.ts';
import { requirePeers, startByPeers } from '../../by-peers.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { announce, orStop, serve } from '../../lifetime.ts';
import { createLogger } from '../../logger.ts';
import { address, badOption, directoryPath, identifier, toggle } from '../../options/options.ts';
import { serverPeerOptions } from '../../options/peer-options.ts';
import { flagsOfRoles, serverSettingsIn } from '../../options/server-options.ts';
import { admin, advertise, json, logLevel, reservedDescriptors } from '../../options/shared.ts';

export const scribe = defineCommand({
  name: 'scribe',
  examples: [
    '--dir /data --peers s-0.s:7101,s-1.s:7101,s-2.s:7101 --secret-file /secret/token',
    '--dir /data --peers s-0.s:7101,s-1.s:7101,s-2.s:7101 --tls /etc/scriptorium/tls --never-form',
  ],
  options: {
    dir: directoryPath({ description: "The scribe's directory." }),
    ...serverPeerOptions,
    spare: toggle({
      description:
        "Do not join, but wait at --advertise until the leader needs one of the workers' --spares, or " +
        '`scriptorium members add` or `scriptorium members replace` names this scribe.',
    }),
    id: identifier({
      description:
        'Name of this scribe; by default the name in --dir or in its certificate, or one that follows from its address.',
    }),
    listen: address({ description: "Address to listen on. The default is the scribe's address in --peers." }),
    advertise,
    admin,
    ...flagsOfRoles('scribe'),
    reservedDescriptors,
    logLevel,
    json,
  },
  isServer: true,
  async run(settings) {
    reserveDescriptors(settings.reservedDescriptors ?? null);
    const { dir, id, spare } = settings;
    if (dir === undefined) throw badOption('--dir is needed');
    requirePeers(settings);
    if (process.env.SCRIPTORIUM_SCRIBE_MAX_LEASE_MILLIS !== undefined)
      throw badOption('SCRIPTORIUM_SCRIBE_MAX_LEASE_MILLIS is no longer read; set SCRIPTORIUM_SCRIBE_LEASE_MILLIS');
    if (existsSync(join(dir, 'cluster.json')) && existsSync(join(dir, 'a')))
      throw badOption(
        `--dir: ${dir} is the directory of a whole cluster; give the directory of one scribe, such as ${join(dir, 'a')}`,
      );
    const log = createLogger('scribe', settings.logLevel);
    const admin = await loadAdminPort(settings.admin);
    const role = {
      ...scribeRole(dir, serverSettingsIn(settings), log),
      id,
      ...(spare && { isSpare: true, neverForm: true }),
    };
    const running = await startByPeers(settings, { scribe: role, worker: null }, log);
    if (running === null) return EXIT.done;
    const { servers, ended } = running;
    const node = servers.scribe!;
    const stop = () => servers.stop();
    const adminServer =
      admin && (await orStop(admin.open(servers.security, admin.adapters.adminOfScribeNode(servers)), stop));
    const { scribeId, state, links } = node.status();
    const waits = state === 'not-member' ? ', and is not a member yet' : '';
    announce(
      { id: scribeId, pid: process.pid, address: node.address, dir, admin: adminServer?.address ?? null },
      settings.json,
      `scribe ${scribeId} listens on ${node.address}${waits}`,
    );
    const transport = describeTransport(links);
    log.info({ scribeId, address: node.address, transport, recovery: node.report }, 'scribe ready');
    await serve(ended, async () => {
      await adminServer?.close();
      await stop();
    });
    return EXIT.done;
  },
});
