/**
 * The settings that a worker enforces on its Redis server, so that Redis's data never deviates from the replicated log.
 */
import { ScriptoriumError } from 'scriptorium/service';
import type { Control } from './control.ts';

const SETTINGS: Readonly<Record<string, string>> = {
  // Redis persists nothing itself. The cluster's log and snapshots are the only copy on disk.
  save: '',
  appendonly: 'no',
  'repl-diskless-sync': 'yes',
  'repl-diskless-sync-delay': '0',
  'repl-diskless-load': 'on-empty-db',
  // The leading worker connects to its Redis server as a replica to read the changes. Redis disconnects a replica whose
  // output buffer exceeds this limit. So the limit is set above the backlog that the worker itself tolerates
  // (MAX_UNCOMMITTED_BYTES in ../commit-barrier.ts).
  'client-output-buffer-limit': 'replica 2gb 0 0',
  // While the log is replayed into a server, the server must neither accept other writes nor evict keys.
  'replica-read-only': 'yes',
  'replica-ignore-maxmemory': 'yes',
  'repl-timeout': '60',
  // Validate the payload of a client's `RESTORE`. A malformed payload must fail on the leader, before it reaches the
  // other servers through the log.
  'sanitize-dump-payload': 'clients',
};

/**
 * Applies SETTINGS, and ends any `CLIENT PAUSE`. Clients can change the settings of the leader's Redis server, so this
 * is called again when a leader steps down.
 */
export async function applySettings(control: Control): Promise<void> {
  await control.call('CLIENT', 'UNPAUSE');
  await control.call('CONFIG', 'SET', ...Object.entries(SETTINGS).flat());
}

/** Rejects with BAD_OPTION if the server has a TCP port. */
export async function checkNoPorts(control: Control): Promise<void> {
  for (const name of ['port', 'tls-port']) {
    if (Number(await control.setting(name)) === 0) continue;
    const where = `the Redis server at ${control.login.socket}`;
    throw new ScriptoriumError(
      'BAD_OPTION',
      `${where} also listens on TCP, which would let clients bypass the log; set its \`${name}\` to 0`,
    );
  }
}
