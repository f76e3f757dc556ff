/** Sets a Redis server up for its place behind the log: its settings, and what its users may do. */
import { readFile } from 'node:fs/promises';
import { ScriptoriumError } from '../errors.ts';
import { type Control, Refusal } from './control.ts';
import { WORKER_USER } from './login.ts';

const SETTINGS: Readonly<Record<string, string>> = {
  // The log is the only copy on a disk.
  save: '',
  appendonly: 'no',
  'repl-diskless-sync': 'yes',
  'repl-diskless-sync-delay': '0',
  'repl-diskless-load': 'on-empty-db',
  // The worker takes effects as fast as they come, and slows down clients instead.
  'client-output-buffer-limit': 'replica 0 0 0',
  // A server that is fed changes nothing by itself.
  'replica-read-only': 'yes',
  'replica-ignore-maxmemory': 'yes',
  'repl-timeout': '60',
  // A malformed `RESTORE` must fail on the leader, and not on the servers that get it from the log.
  'sanitize-dump-payload': 'clients',
};

/**
 * No user may run these. They would take the server from the worker, or undo this list. `MONITOR` would report the worker's
 * question for the offset, and each report would need another such question.
 */
const FORBIDDEN = ['replicaof', 'slaveof', 'failover', 'shutdown', 'monitor', 'acl|setuser', 'acl|deluser', 'acl|load'];
/** A selector is a second set of rules for a user, in which the denials would not count. */
const DENIALS = ['clearselectors', 'sanitize-payload', ...FORBIDDEN.map((name) => `-${name}`)];

/** Clients can change settings while the server leads, so this is called again before it is fed. */
export async function applySettings(control: Control): Promise<void> {
  await control.call('CLIENT', 'UNPAUSE');
  await control.call('CONFIG', 'SET', ...Object.entries(SETTINGS).flat());
}

/**
 * Gives the server the users in `file`, which has the format of Redis' `aclfile`, and no others. Without a file, it keeps those
 * that it has. Rejects with BAD_OPTION if the file is missing or malformed.
 */
export async function applyUsers(control: Control, file: string | undefined): Promise<void> {
  const present = ((await control.call('ACL', 'USERS')) as readonly string[]).filter((name) => name !== WORKER_USER);
  const users = file === undefined ? new Map(present.map((name) => [name, []])) : await readUsers(file);
  for (const [name, rules] of users) {
    await control.call('ACL', 'SETUSER', name, ...rules, ...DENIALS).catch((cause: unknown) => {
      if (!(cause instanceof Refusal)) throw cause;
      // The reply may quote a rule with a password.
      throw new ScriptoriumError(
        'BAD_OPTION',
        `${file}: the Redis server does not accept the rules of the user ${name}`,
      );
    });
  }
  for (const name of present) if (!users.has(name)) await control.call('ACL', 'DELUSER', name);
}

async function readUsers(file: string): Promise<ReadonlyMap<string, readonly string[]>> {
  const text = await readFile(file, 'utf8').catch((cause: Error) => {
    throw new ScriptoriumError('BAD_OPTION', `cannot read the users in ${file}: ${cause.message}`, { cause });
  });
  const users = new Map([['default', ['reset']]]);
  for (const [position, line] of text.split('\n').entries()) {
    const [keyword = '', name, ...rules] = line.trim().split(/\s+/);
    if (keyword === '' || keyword.startsWith('#')) continue;
    if (
      keyword !== 'user' ||
      name === undefined ||
      name === WORKER_USER ||
      rules.some((rule) => rule.startsWith('('))
    ) {
      const rule = `a line begins with \`user\` and a name other than ${WORKER_USER}, and has no rules in parentheses`;
      throw new ScriptoriumError('BAD_OPTION', `${file}, line ${position + 1}: ${rule}`);
    }
    users.set(name, ['reset', ...rules]);
  }
  return users;
}
