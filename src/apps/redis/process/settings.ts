/** Sets a Redis server up for its place behind the log. */
import { ScriptoriumError } from '../../../base/errors.ts';
import type { Control } from './control.ts';

const SETTINGS: Readonly<Record<string, string>> = {
  // The log is the only copy on a disk.
  save: '',
  appendonly: 'no',
  'repl-diskless-sync': 'yes',
  'repl-diskless-sync-delay': '0',
  'repl-diskless-load': 'on-empty-db',
  // More than the worker lets wait, so that only other replicas are ever cut off.
  'client-output-buffer-limit': 'replica 2gb 0 0',
  // A server that is fed changes nothing by itself.
  'replica-read-only': 'yes',
  'replica-ignore-maxmemory': 'yes',
  'repl-timeout': '60',
  // A malformed `RESTORE` must fail on the leader, and not on the servers that get it from the log.
  'sanitize-dump-payload': 'clients',
};

/** Clients can change settings while the server leads, so this is called again before it is fed. */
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
      `${where} listens on TCP too, where clients would get around the log; set its \`${name}\` to 0`,
    );
  }
}
