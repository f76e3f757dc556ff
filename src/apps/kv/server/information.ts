/** Builds the reply to INFO. key-commands.ts answers `INFO keyspace` and `INFO memory`, which need stored data. */

import * as resp from '../../resp/encode.ts';
import type { ServerInfo } from './server-info.ts';

/** The Redis version whose behaviour and error messages this server copies. */
export const REDIS_VERSION = '7.0.0';

type Lines = Readonly<Record<string, string | number>>;

const SECTIONS: Readonly<Record<string, (serverInfo: ServerInfo) => Lines>> = {
  server: ({ port, describe }) => ({
    redis_version: REDIS_VERSION,
    redis_mode: 'standalone',
    process_id: process.pid,
    run_id: describe().incarnation,
    tcp_port: port,
  }),
  clients: ({ counts, maxConnections }) => ({ connected_clients: counts().connections, maxclients: maxConnections }),
  persistence: () => ({ loading: 0 }),
  stats: ({ counts }) => ({
    total_connections_received: counts().connectionsEver,
    total_commands_processed: counts().requests,
  }),
  replication: ({ describe }) => {
    const { role, term, leader, workerId, clusterId, commitIndex, appliedIndex } = describe();
    return {
      role: 'master', // clients may write to any worker, so each worker reports that it is the master
      connected_slaves: 0,
      scriptorium_cluster_id: clusterId,
      scriptorium_worker_id: workerId,
      scriptorium_role: role,
      scriptorium_term: term,
      scriptorium_leader_id: leader?.workerId ?? '',
      scriptorium_commit_index: commitIndex,
      scriptorium_applied_index: appliedIndex,
    };
  },
};

const ALL = new Set(['all', 'default', 'everything']);

export function information(names: readonly string[], serverInfo: ServerInfo): string {
  const wanted = new Set(names.map((name) => name.toLowerCase()));
  const everything = wanted.size === 0 || [...wanted].some((name) => ALL.has(name));
  const sections = Object.entries(SECTIONS).filter(([name]) => everything || wanted.has(name));
  const texts = sections.map(([name, lines]) => {
    const body = Object.entries(lines(serverInfo)).map(([key, value]) => `${key}:${value}\r\n`);
    return `# ${name[0]?.toUpperCase()}${name.slice(1)}\r\n${body.join('')}`;
  });
  return resp.bulk(texts.join('\r\n'));
}
