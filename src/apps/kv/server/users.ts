/**
 * Users of the Redis port, in a file as Redis' own `aclfile`: one line for each user, such as
 * `user app on #<SHA-256 of the password> ~* +@read +@write`. Keys cannot be restricted.
 */
import { createHash, timingSafeEqual } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { ScriptoriumError } from '../../../base/errors.ts';
import { followFiles, timesOf } from '../../../base/follow-files.ts';
import type { Logger } from '../../../base/log.ts';

export interface User {
  readonly name: string;
  readonly mayRead: boolean;
  readonly mayWrite: boolean;
  /** The user's line in the file. It tells whether the user has changed. */
  readonly line: string;
}

interface KnownUser extends User {
  readonly isOn: boolean;
  readonly needsPassword: boolean;
  /** SHA-256 of each password. */
  readonly passwords: readonly Buffer[];
}

/** A user without restrictions, such as the holder of a certificate. */
export const unlimited = (name: string): User => ({ name, mayRead: true, mayWrite: true, line: '' });

const sha256 = (text: string): Buffer => createHash('sha256').update(text, 'latin1').digest();

export class Users {
  #known: ReadonlyMap<string, KnownUser>;
  #stop = (): void => {};

  private constructor(known: ReadonlyMap<string, KnownUser>) {
    this.#known = known;
  }

  /** Reads the file, also when it changes. Rejects with BAD_OPTION if it is missing or malformed; later, that is logged. */
  static async open(path: string, log: Logger): Promise<Users> {
    const seen = await timesOf([path]);
    const users = new Users(await read(path));
    users.#stop = followFiles([path], seen, async () => {
      try {
        users.#known = await read(path);
        log.info({ path }, 'the users of the Redis port were read again');
      } catch (error) {
        log.warn({ path, error: String(error) }, 'changed users are not used');
      }
    });
    return users;
  }

  /** The user of a client that has not sent AUTH; null if it must. */
  get initial(): User | null {
    const user = this.#known.get('default');
    return user?.isOn === true && !user.needsPassword ? user : null;
  }

  /** Returns null if the user does not exist, is off, or has another password. */
  authenticate(name: string, password: string): User | null {
    const user = this.#known.get(name);
    const given = sha256(password);
    const isRight = user?.passwords.map((hash) => timingSafeEqual(hash, given)).includes(true) === true;
    return user?.isOn === true && (isRight || !user.needsPassword) ? user : null;
  }

  /** Whether the user is still the same. Otherwise, the client has to connect again. */
  isCurrent({ name, line }: User): boolean {
    return line === '' || this.#known.get(name)?.line === line;
  }

  close(): void {
    this.#stop();
  }
}

async function read(path: string): Promise<ReadonlyMap<string, KnownUser>> {
  let text: string;
  try {
    text = await readFile(path, 'latin1');
  } catch (cause) {
    throw new ScriptoriumError('BAD_OPTION', `cannot read the users in ${path}: ${(cause as Error).message}`, {
      cause,
    });
  }
  const users = text.split('\n').flatMap((line, position) => {
    const content = line.trim();
    if (content === '' || content.startsWith('#')) return [];
    const user = parse(content);
    if (typeof user === 'string') throw new ScriptoriumError('BAD_OPTION', `${path}, line ${position + 1}: ${user}`);
    return [[user.name, user] as const];
  });
  return new Map(users);
}

const HASH = /^#([0-9a-f]{64})$/;
/** Rules that say what is so anyway: all keys, all channels, and clean data. */
const WITHOUT_EFFECT: readonly string[] = ['~*', 'allkeys', '&*', 'allchannels', 'sanitize-payload', '+@connection'];

/** Returns the user, or what is wrong with the line. */
function parse(line: string): KnownUser | string {
  const [keyword, name = '', ...rules] = line.split(/\s+/);
  if (keyword !== 'user' || name === '') return 'a line begins with `user` and a name';
  let [isOn, needsPassword, mayRead, mayWrite] = [false, true, false, false];
  const passwords: Buffer[] = [];
  for (const rule of rules) {
    const hash = HASH.exec(rule)?.[1];
    if (hash !== undefined) passwords.push(Buffer.from(hash, 'hex'));
    else if (rule.startsWith('>')) passwords.push(sha256(rule.slice(1)));
    else if (rule === 'on' || rule === 'off') isOn = rule === 'on';
    else if (rule === 'nopass') needsPassword = false;
    else if (rule === '+@all' || rule === 'allcommands') mayRead = mayWrite = true;
    else if (rule === '-@all' || rule === 'nocommands') mayRead = mayWrite = false;
    else if (rule === '+@read') mayRead = true;
    else if (rule === '+@write') mayWrite = true;
    else if (!WITHOUT_EFFECT.includes(rule)) return `the rule ${rule} is not supported`;
  }
  return { name, isOn, needsPassword, mayRead, mayWrite, passwords, line };
}
