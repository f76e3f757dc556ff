/** The users of a worker's Redis servers: those in a file like Redis' `aclfile`, or else those that a server has. */
import { readFile } from 'node:fs/promises';
import { ScriptoriumError } from '../../../base/errors.ts';
import { type Control, Refusal } from './control.ts';
import { WORKER_USER } from './login.ts';

/**
 * No user may run these. They would take the server from the worker, or undo this list. `MONITOR` would report the worker's
 * question for the offset, and each report would need another such question.
 */
const FORBIDDEN = ['replicaof', 'slaveof', 'failover', 'shutdown', 'monitor', 'acl|setuser', 'acl|deluser', 'acl|load'];
/** A selector is a second set of rules for a user, in which the denials would not count. */
const DENIALS = ['clearselectors', 'sanitize-payload', ...FORBIDDEN.map((name) => `-${name}`)];

/** For each user, the words of its rules. */
type Rules = ReadonlyMap<string, readonly string[]>;

export class Users {
  readonly #file: string | undefined;
  /** What the file said when a server last accepted it. A later mistake in the file must not keep the next server from starting. */
  #accepted: Rules | null = null;
  #inexact: readonly string[] = [];

  constructor(file: string | undefined) {
    this.#file = file;
  }

  /** Sets up a new server, on which no user may run the commands `inexact`. The first time, rejects with BAD_OPTION if the file is missing or malformed. */
  async giveTo(control: Control, inexact: readonly string[]): Promise<void> {
    this.#inexact = inexact;
    if (this.#accepted !== null) await this.#apply(control, this.#accepted);
    else await this.readAgain(control);
  }

  /** Rejects with BAD_OPTION if the file is missing or malformed. The server then has the former users. */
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
        // The reply may quote a rule with a password.
        throw new ScriptoriumError(
          'BAD_OPTION',
          `${this.#file}: the Redis server does not accept the rules of the user ${name}`,
        );
      });
    }
    for (const name of present) if (!users.has(name)) await control.call('ACL', 'DELUSER', name);
  }
}

async function readUsers(file: string): Promise<Rules> {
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
