/** Redis commands that need no stored data, such as PING, SELECT and CLIENT. They are answered without the log. */

import * as resp from '../../resp/encode.ts';
import { matchesGlob } from '../../resp/glob.ts';
import { COMMANDS } from '../store/commands.ts';
import { DATABASES, databaseIn } from '../store/databases.ts';
import { parseInteger } from '../store/integers.ts';
import { client, setName } from './client-command.ts';
import { information, REDIS_VERSION } from './information.ts';
import type { ServerInfo, SessionView } from './server-info.ts';
import type { Users } from './users.ts';

export interface SessionCommand {
  readonly name: string;
  /** Number of words in a request, including the command's name. A negative number is a minimum: -3 means 3 or more. */
  readonly arity: number;
  /** Return the reply to a command. The caller has already checked the number of arguments. */
  answer(words: readonly string[], session: SessionView, serverInfo: ServerInfo): string;
}

const NO_PASSWORD = resp.error(
  'ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?',
);

/** What clients may send before they have authenticated. */
export const OPEN_COMMANDS: ReadonlySet<string> = new Set(['auth', 'hello', 'quit', 'reset']);

export const NOT_AUTHENTICATED = resp.error('NOAUTH Authentication required.');

const HELLO_FIRST = resp.error(
  'NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time',
);

const WRONG_PASSWORD = resp.error('WRONGPASS invalid username-password pair or user is disabled.');

/** Encode a map. Version 2 of the Redis protocol has no maps, so the reply is an array of names and values. */
function pairs(entries: readonly (readonly [string, string])[], { place }: SessionView): string {
  const items = entries.flatMap(([name, value]) => [resp.bulk(name), value]);
  return place.protocol === 3 ? `%${entries.length}\r\n${items.join('')}` : resp.array(items);
}

function authenticate([, ...given]: readonly string[], session: SessionView, { users }: ServerInfo): string {
  if (given.length > 2) return resp.SYNTAX_ERROR;
  if (given.length === 1 && users === null) return NO_PASSWORD;
  const [name, password] = given.length === 1 ? ['default', given[0]!] : [given[0]!, given[1]!];
  return logIn(name, password, session, users) ? resp.OK : WRONG_PASSWORD;
}

/** Without a file of users, only `default` is accepted, with any password, as by a Redis server without a password. */
function logIn(name: string, password: string, session: SessionView, users: Users | null): boolean {
  if (users === null) return name === 'default';
  const user = users.authenticate(name, password);
  if (user !== null) session.user = user;
  return user !== null;
}

function ping([, text]: readonly string[]): string {
  return text === undefined ? resp.status('PONG') : resp.bulk(text);
}

function select([, text = '']: readonly string[], session: SessionView): string {
  const database = databaseIn(text);
  if (typeof database === 'string') return database;
  if (database !== session.place.database) session.place = { ...session.place, database };
  return resp.OK;
}

function hello([, version, ...options]: readonly string[], session: SessionView, { users }: ServerInfo): string {
  if (version !== undefined && parseInteger(version) === null)
    return resp.error('ERR Protocol version is not an integer or out of range');
  const protocol = version === undefined ? session.place.protocol : Number(version);
  if (protocol !== 2 && protocol !== 3) return resp.error('NOPROTO unsupported protocol version');
  let name: string | null = null;
  for (let position = 0; position < options.length; position++) {
    const option = options[position]?.toUpperCase();
    const [first, second] = options.slice(position + 1);
    if (option === 'AUTH' && second !== undefined) {
      if (!logIn(first!, second, session, users)) return WRONG_PASSWORD;
      position += 2;
    } else if (option === 'SETNAME' && first !== undefined) {
      name = first;
      position++;
    } else return resp.error(`ERR Syntax error in HELLO option '${options[position]}'`);
  }
  if (session.user === null) return HELLO_FIRST;
  if (name !== null) {
    const refusal = setName(name, session);
    if (refusal !== resp.OK) return refusal;
  }
  if (protocol !== session.place.protocol) session.place = { ...session.place, protocol };
  return pairs(
    [
      ['server', resp.bulk('redis')],
      ['version', resp.bulk(REDIS_VERSION)],
      ['proto', resp.integer(protocol)],
      ['id', resp.integer(session.id)],
      ['mode', resp.bulk('standalone')],
      ['role', resp.bulk('master')],
      ['modules', resp.EMPTY_ARRAY],
    ],
    session,
  );
}

function config(
  [, subcommand = '', ...patterns]: readonly string[],
  session: SessionView,
  serverInfo: ServerInfo,
): string {
  if (subcommand.toUpperCase() !== 'GET' || patterns.length === 0)
    return resp.error(`ERR unknown subcommand or wrong number of arguments for '${subcommand}'. Try CONFIG HELP.`);
  const settings: readonly (readonly [string, string])[] = [
    ['appendfsync', 'always'],
    ['appendonly', 'yes'],
    ['databases', `${DATABASES}`],
    ['maxclients', `${serverInfo.maxConnections}`],
    ['maxmemory', `${serverInfo.maxMemory * 1024 * 1024}`],
    ['maxmemory-policy', 'noeviction'],
    ['port', `${serverInfo.port}`],
    ['save', ''],
  ];
  const wanted = settings.filter(([name]) => patterns.some((pattern) => matchesGlob(pattern.toLowerCase(), name)));
  return pairs(
    wanted.map(([name, value]) => [name, resp.bulk(value)]),
    session,
  );
}

function commandInfo(name: string): string {
  const stored = COMMANDS.get(name);
  const arity = stored?.arity ?? SESSION_COMMANDS.get(name)?.arity;
  if (arity === undefined) return resp.NIL_ARRAY;
  const flag = stored === undefined ? 'fast' : stored.kind === 'write' ? 'write' : 'readonly';
  const keys = (stored?.keys ?? [0, 0, 0]).map(resp.integer);
  return resp.array([resp.bulk(name), resp.integer(arity), resp.array([resp.status(flag)]), ...keys]);
}

function command([, subcommand = '', ...names]: readonly string[]): string {
  const known = [...new Set([...COMMANDS.keys(), ...SESSION_COMMANDS.keys()])].sort();
  switch (subcommand.toUpperCase()) {
    case '':
      return resp.array(known.map(commandInfo));
    case 'COUNT':
      return resp.integer(known.length);
    case 'LIST':
      return resp.array(known.map(resp.bulk));
    case 'INFO':
      return resp.array((names.length === 0 ? known : names).map((name) => commandInfo(name.toLowerCase())));
    case 'DOCS':
      return resp.EMPTY_ARRAY;
    default:
      return resp.error(`ERR unknown subcommand '${subcommand}'. Try COMMAND HELP.`);
  }
}

const ok = (): string => resp.OK;

const all: readonly SessionCommand[] = [
  { name: 'ping', arity: -1, answer: (words) => (words.length > 2 ? resp.wrongArity('ping') : ping(words)) },
  { name: 'echo', arity: 2, answer: ([, text = '']) => resp.bulk(text) },
  { name: 'select', arity: 2, answer: select },
  { name: 'hello', arity: -1, answer: hello },
  { name: 'auth', arity: -2, answer: authenticate },
  { name: 'client', arity: -2, answer: client },
  { name: 'config', arity: -2, answer: config },
  { name: 'command', arity: -1, answer: command },
  { name: 'info', arity: -1, answer: (words, _, serverInfo) => information(words.slice(1), serverInfo) },
  { name: 'role', arity: 1, answer: () => resp.array([resp.bulk('master'), resp.integer(0), resp.EMPTY_ARRAY]) },
  { name: 'multi', arity: 1, answer: ok },
  { name: 'exec', arity: 1, answer: ok },
  { name: 'discard', arity: 1, answer: ok },
  { name: 'watch', arity: -2, answer: ok },
  { name: 'unwatch', arity: 1, answer: ok },
  { name: 'quit', arity: -1, answer: ok },
  { name: 'reset', arity: 1, answer: ok },
];

export const SESSION_COMMANDS: ReadonlyMap<string, SessionCommand> = new Map(all.map((row) => [row.name, row]));
