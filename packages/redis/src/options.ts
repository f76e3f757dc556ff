/** Reads and checks the flags `--engine-option NAME=VALUE`. docs/reference.md lists them for users. */
import { type EngineSetup, ScriptoriumError } from 'scriptorium/service';

export const DEFAULT_SERVER = 'redis-server';
const DEFAULT_SENTINEL_NAME = 'scriptorium';
const DEFAULT_TIMEOUT_MILLIS = 10_000;

export interface RedisOptions {
  /** The name or path of the server's program. */
  readonly server: string;
  /** Path of a configuration file for the Redis server. */
  readonly config: string | undefined;
  /** Path of a file with users and passwords, like Redis' `aclfile`. By default the server keeps its own users. */
  readonly users: string | undefined;
  /** Write commands that clients may run although they are not known to be replicated exactly. */
  readonly allowed: readonly string[];
  /** The Redis server is replaced if it does not answer for this long. */
  readonly timeoutMillis: number;
  /** `host:port` for Redis clients. */
  readonly listen: string;
  /** The port for Sentinel clients: its `host:port`, and the master name that those clients ask for. */
  readonly sentinel: { readonly listen: string; readonly name: string } | undefined;
}

/** `words` complete the message "VALUE is not …". */
type Rule = readonly [words: string, test: (value: string) => boolean];

export const isWholeNumber = (value: string, minimum: number, maximum: number): boolean =>
  /^\d+$/.test(value) && Number(value) >= minimum && Number(value) <= maximum;

const PATH: Rule = ['a path', (value) => !value.includes('\0')];
const ADDRESS: Rule = [
  'an address like 10.0.0.1:6379',
  (value) => isWholeNumber(/^(?:[\w.-]+|\[[\da-f:.]+\]):(\d+)$/i.exec(value)?.[1] ?? '', 0, 65_535),
];

const RULES: ReadonlyMap<string, Rule> = new Map([
  ['listen', ADDRESS],
  ['server', PATH],
  ['config', PATH],
  ['users', PATH],
  ['allow', ['a list of commands, like vadd,json.set', (value) => /^[\w.|:-]+(,[\w.|:-]+)*$/.test(value)]],
  ['timeout-millis', ['a whole number from 100 to 600000', (value) => isWholeNumber(value, 100, 600_000)]],
  ['sentinel', ADDRESS],
  ['sentinel-name', ['a name of letters, digits, dots and dashes', (value) => /^[\w.-]{1,64}$/.test(value)]],
]);

/** Version 0.3.0 read its options from such variables. Ignoring one could start the engine without its users or its limits. */
const OLD_VARIABLE = /^SCRIPTORIUM_(NODE|WORKER)_(REDIS_USERS|ENGINE_(CONFIG|ALLOW|TIMEOUT_MILLIS)|SENTINEL(_NAME)?)$/;

export const badOption = (message: string): ScriptoriumError => new ScriptoriumError('BAD_OPTION', message);

/** Throws BAD_OPTION for an unknown name or a wrong value. Only `allow` adds up; of any other option, the last value counts. */
export function readOptions(given: EngineSetup['options'], environment = process.env): RedisOptions {
  const old = Object.keys(environment).find((name) => OLD_VARIABLE.test(name));
  if (old !== undefined)
    throw badOption(`the variable ${old} is no longer read; unset it, and give its value with --engine-option`);
  for (const [name, value] of given) {
    const rule = RULES.get(name);
    if (rule === undefined)
      throw badOption(
        `--engine-option: the Redis engine has no option ${name}, but only ${[...RULES.keys()].join(', ')}`,
      );
    if (!rule[1](value)) throw badOption(`--engine-option ${name}: ${JSON.stringify(value)} is not ${rule[0]}`);
  }
  const last = new Map(given);
  const [listen, sentinel, name] = ['listen', 'sentinel', 'sentinel-name'].map((option) => last.get(option));
  if (listen === undefined)
    throw badOption('the Redis engine requires --engine-option listen=HOST:PORT, the address for Redis clients');
  if (sentinel === undefined && name !== undefined)
    throw badOption('--engine-option sentinel-name requires --engine-option sentinel=HOST:PORT');
  return {
    server: last.get('server') ?? DEFAULT_SERVER,
    config: last.get('config'),
    users: last.get('users'),
    allowed: given.flatMap(([option, value]) => (option === 'allow' ? value.split(',') : [])),
    timeoutMillis: Number(last.get('timeout-millis') ?? DEFAULT_TIMEOUT_MILLIS),
    listen,
    sentinel: sentinel === undefined ? undefined : { listen: sentinel, name: name ?? DEFAULT_SENTINEL_NAME },
  };
}
