/**
 * An import copies the data of one Redis server (the source) to another (the target). This file parses the URL of
 * either server into an address and a login. Passwords never appear in messages.
 */
import { readFileSync } from 'node:fs';
import { connect, isIP, type Socket } from 'node:net';
import { type ConnectionOptions, connect as connectTls, createSecureContext } from 'node:tls';
import { ScriptoriumError } from 'scriptorium/service';

export interface Endpoint {
  /** Names the server in messages, for example `the source at 127.0.0.1:6379`. */
  readonly name: string;
  /** The arguments of `AUTH`; none if no login is needed. */
  readonly credentials: readonly string[];
  dial(): Socket;
}

const DEFAULT_PORT = 6379;
const TLS_FILES = ['ca', 'cert', 'key'];
/**
 * The URL parameter that turns off the check of the host name in the server's certificate. It exists because the
 * certificates of a Scriptorium cluster may have no host name.
 */
const ANY_HOST = 'any-host';

/**
 * Parses `redis://[[user]:password@]host[:port]`, or `rediss://…[?ca=FILE&cert=FILE&key=FILE&any-host=true]` for TLS.
 * `role` names the server in messages. `defaultPassword` is used if the URL has no password. Throws BAD_OPTION.
 */
export function endpointOf(role: string, text: string, defaultPassword = ''): Endpoint {
  try {
    const url = URL.canParse(text) ? new URL(text) : null;
    if (url === null || !/^rediss?:$/.test(url.protocol) || url.hostname === '')
      throw new Error('it must look like redis://host:6379');
    if (!/^(?:\/0?)?$/.test(url.pathname)) throw new Error('it must not name a database, as all databases are moved');
    const user = decodeURIComponent(url.username);
    const password = decodeURIComponent(url.password) || defaultPassword;
    const host = url.hostname.replace(/^\[|\]$/g, '');
    const port = Number(url.port || DEFAULT_PORT);
    const tls = tlsOptionsOf(url, host);
    return {
      name: `${role} at ${url.hostname}:${port}`,
      credentials: user === '' ? [password].filter(Boolean) : [user, password],
      dial: () => (tls ? connectTls({ host, port, ...tls }) : connect(port, host)).setNoDelay(),
    };
  } catch (error) {
    throw new ScriptoriumError('BAD_OPTION', `the URL of ${role} cannot be used: ${(error as Error).message}`);
  }
}

function tlsOptionsOf({ protocol, searchParams }: URL, host: string): ConnectionOptions | null {
  const isTls = protocol === 'rediss:';
  const files = [...searchParams].filter(([name]) => name !== ANY_HOST);
  if (isTls ? files.some(([name]) => !TLS_FILES.includes(name)) : searchParams.size > 0)
    throw new Error(`only a rediss:// URL may have parameters, and only ${[...TLS_FILES, ANY_HOST].join(', ')}`);
  if (!isTls) return null;
  const isAnyHost = searchParams.get(ANY_HOST) === 'true';
  if (isAnyHost && !searchParams.has('ca'))
    throw new Error(`${ANY_HOST} requires the parameter ca; without it, any public certificate would be accepted`);
  return {
    secureContext: createSecureContext(Object.fromEntries(files.map(([name, path]) => [name, readFileSync(path)]))),
    ...(isIP(host) === 0 && { servername: host }),
    ...(isAnyHost && { checkServerIdentity: () => undefined }),
  };
}
