/** Where a Redis server is, and how to log in. Passwords never appear in messages. */
import { readFileSync } from 'node:fs';
import { connect, isIP, type Socket } from 'node:net';
import { connect as connectTls, createSecureContext, type SecureContext } from 'node:tls';
import { ScriptoriumError } from '../../errors.ts';

export interface Endpoint {
  /** For messages, such as `the source at 127.0.0.1:6379`. */
  readonly name: string;
  /** The arguments of `AUTH`; none if no login is needed. */
  readonly credentials: readonly string[];
  dial(): Socket;
}

const DEFAULT_PORT = 6379;
const TLS_FILES = ['ca', 'cert', 'key'];

/**
 * Reads `redis://[[user]:password@]host[:port]`, or `rediss://…[?ca=FILE&cert=FILE&key=FILE]` for TLS. `defaultPassword` is
 * used if the URL has none. Throws BAD_OPTION.
 */
export function endpointOf(role: string, text: string, defaultPassword = ''): Endpoint {
  try {
    const url = new URL(text);
    if (!/^rediss?:$/.test(url.protocol) || url.hostname === '') throw new Error('it is not like redis://host:6379');
    if (!/^(?:\/0?)?$/.test(url.pathname)) throw new Error('it names a database, but all of them are moved');
    const user = decodeURIComponent(url.username);
    const password = decodeURIComponent(url.password) || defaultPassword;
    const host = url.hostname.replace(/^\[|\]$/g, '');
    const port = Number(url.port || DEFAULT_PORT);
    const secureContext = secureContextOf(url);
    const servername = isIP(host) === 0 ? { servername: host } : {};
    return {
      name: `${role} at ${url.hostname}:${port}`,
      credentials: user === '' ? [password].filter(Boolean) : [user, password],
      dial: () =>
        (secureContext ? connectTls({ host, port, secureContext, ...servername }) : connect(port, host)).setNoDelay(),
    };
  } catch (error) {
    throw new ScriptoriumError('BAD_OPTION', `the URL of ${role} cannot be used: ${(error as Error).message}`);
  }
}

function secureContextOf({ protocol, searchParams }: URL): SecureContext | null {
  const files = [...searchParams];
  if (files.some(([name]) => protocol !== 'rediss:' || !TLS_FILES.includes(name)))
    throw new Error(`only rediss:// has parameters, which are ${TLS_FILES.join(', ')}`);
  if (protocol !== 'rediss:') return null;
  return createSecureContext(Object.fromEntries(files.map(([name, path]) => [name, readFileSync(path)])));
}
