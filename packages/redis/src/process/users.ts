/**
 * Sets up the ACL users of a worker's Redis servers. The users come from a file in the format of Redis' `aclfile`.
 * Without such a file, a server keeps its own users. In both cases, the commands that would break replication are
 * denied to every user except the worker's own (`WORKER_USER`).
 */

import { readFile } from 'node:fs/promises';
import { ScriptoriumError, throwIfShortage } from 'scriptorium/service';
import { type Control, Refusal } from './control.ts';
import { WORKER_USER } from './login.ts';

/**
 * The commands that no user may run. They would take the server out of the worker's control, or give a user the denied
 * commands back.
 *
 * `MONITOR` is listed because it would cause an endless loop:
 * 1. Before the worker passes any reply on to a client, it asks the server for the replication offset.
 * 2. The server reports this query to the client that runs `MONITOR`.
 * 3. The report is a reply too, which leads back to step 1.
 */
const FORBIDDEN = ['replicaof', 'slaveof', 'failover', 'shutdown', 'monitor', 'acl|setuser', 'acl|deluser', 'acl|load'];
/**
 * The rules that are appended to every user's rules. `clearselectors` is needed because in Redis a selector is an
 * additional set of permissions, which would bypass the denials.
 */
const DENIALS = ['clearselectors', 'sanitize-payload', ...FORBIDDEN.map((name) => `-${name}`)];

/** Maps each user name to that user's ACL rules. */
type Rules = ReadonlyMap<string, readonly string[]>;

export class Users {
  readonly #file: string | undefined;
  /**
   * The rules from the last version of the file that a server accepted. A new server gets these rules without the file
   * being read again, so that a faulty edit of the file cannot keep that server from starting.
   */
  #accepted: Rules | null = null;
  #inexact: readonly string[] = [];

  constructor(file: string | undefined) {
    this.#file = file;
  }

  /**
   * Sets up the users of a new server. The first call reads the file, and rejects with BAD_OPTION if the file is
   * missing or malformed.
   * @param inexact Further commands to deny, because a replay of their effects may not give the primary's data.
   */
  async giveTo(control: Control, inexact: readonly string[]): Promise<void> {
    this.#inexact = inexact;
    if (this.#accepted !== null) await this.#apply(control, this.#accepted);
    else await this.readAgain(control);
  }

  /**
   * Reads the file and applies it to the server. Rejects with BAD_OPTION if the file is missing or malformed, and the
   * server then keeps its previous users.
   */
  async readAgain(control: Control): Promise<void> {
    const rules = this.#file === undefined ? null : await readUsers(this.#file);
    try {
      await this.#apply(control, rules);
    } catch (error) {
      if (this.#accepted !== null) await this.#apply(control, this.#accepted);
      throw error;
    }
    this.#accepted = rules;
  }

  async #apply(control: Control, rules: Rules | null): Promise<void> {
    const present = ((await control.call('ACL', 'USERS')) as readonly string[]).filter((name) => name !== WORKER_USER);
    const users = rules ?? new Map(present.map((name) => [name, []]));
    const denials = [...DENIALS, ...this.#inexact.map((name) => `-${name}`)];
    for (const [name, words] of users) {
      await control.call('ACL', 'SETUSER', name, ...words, ...denials).catch((cause: unknown) => {
        if (!(cause instanceof Refusal && cause.message.startsWith('ERR'))) throw cause;
        // Leave the server's reply out of the error, because it may quote a rule with a password.
        throw new ScriptoriumError(
          'BAD_OPTION',
          `${this.#file}: the Redis server rejected the ACL rules of the user ${name}`,
        );
      });
    }
    for (const name of present) if (!users.has(name)) await control.call('ACL', 'DELUSER', name);
  }
}

async function readUsers(file: string): Promise<Rules> {
  const text = await readFile(file, 'utf8').catch((cause: Error) => {
    throwIfShortage(`${file} cannot be read`, cause);
    throw new ScriptoriumError('BAD_OPTION', `cannot read the users file ${file}: ${cause.message}`, { cause });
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
      const rule =
        `each line must begin with \`user\` and a name other than ${WORKER_USER}, ` +
        'and must have no rules in parentheses';
      throw new ScriptoriumError('BAD_OPTION', `${file}, line ${position + 1}: ${rule}`);
    }
    users.set(name, ['reset', ...rules]);
  }
  return users;
}
