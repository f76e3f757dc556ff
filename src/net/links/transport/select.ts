/**
 * Chooses the library that serves links. uWebSockets.js is faster, but it is only a server, and does not tell whose
 * certificate a client has. So `ws` dials, and also listens where there are certificates.
 */
import { ScriptoriumError } from '../../../base/errors.ts';
import { LOOPBACK_ONLY, type Security } from '../../security.ts';
import type { DialOptions, Transport } from './transport.ts';
import { listenUws } from './uws.ts';
import { loadUws, type Uws } from './uws-port.ts';
import { dialWs, listenWs } from './ws.ts';

/** `auto` uses uWebSockets.js if the library loads on this machine, and `ws` otherwise. */
export type TransportChoice = 'auto' | 'uws' | 'ws';

const ws: Transport = { name: 'ws', listen: listenWs, dial: dialWs };

/** The makers publish on GitHub only. Each release has binaries for a few versions of Node.js: see SECURITY.md. */
const UWS_RELEASE = process.versions.node.startsWith('20.')
  ? 'github:uNetworking/uWebSockets.js#v20.52.0'
  : 'github:uNetworking/uWebSockets.js#v20.67.0';

function whyNotLoaded(error: Error): string {
  if ('code' in error && error.code === 'ERR_MODULE_NOT_FOUND')
    return `uWebSockets.js, which is faster, is not installed (npm install ${UWS_RELEASE})`;
  return `uWebSockets.js, which is faster, does not load here: ${error.message.split('\n')[0]}`;
}

/**
 * Loads the chosen WebSocket library. Rejects with BAD_OPTION if `choice` is `uws` and its binary does not load, or if
 * there are certificates.
 */
export async function selectTransport(choice: TransportChoice, security: Security = LOOPBACK_ONLY): Promise<Transport> {
  if (security.credentials !== null) return secureTransport(choice, security);
  if (choice === 'ws') return ws;
  const library = await tryUws(choice);
  if (library instanceof Error) return { ...ws, uwsUnavailableReason: whyNotLoaded(library) };
  return { name: 'uws', listen: (options) => listenUws(library, options), dial: dialWs };
}

/**
 * Loads uWebSockets.js for a port. Null if Node.js is to serve instead.
 * @example const uws = await chooseUws('auto');
 * @throws BAD_OPTION if `choice` is `uws` and the library does not load.
 */
export async function chooseUws(choice: TransportChoice): Promise<Uws | null> {
  const library = choice === 'ws' ? null : await tryUws(choice);
  return library instanceof Error ? null : library;
}

async function tryUws(choice: 'auto' | 'uws'): Promise<Uws | Error> {
  const library = await loadUws();
  if (library instanceof Error && choice === 'uws')
    throw new ScriptoriumError('BAD_OPTION', `transport uws: ${whyNotLoaded(library)}`, { cause: library });
  return library;
}

function secureTransport(choice: TransportChoice, security: Security): Transport {
  if (choice === 'uws')
    throw new ScriptoriumError(
      'BAD_OPTION',
      'transport uws: uWebSockets.js does not tell whose certificate a client has',
    );
  const { credentials } = security;
  return {
    name: 'tls',
    listen: (options) => listenWs(options, security),
    dial: (options) =>
      credentials?.isOptional === true ? dialEither(options, credentials) : dialWs(options, credentials),
  };
}

/** A port without TLS may say nothing to a TLS handshake. */
const SECURE_MILLIS = 1500;

/** Tries a connection with TLS, and then one without, for peers that have no certificates yet. */
function dialEither(options: DialOptions, credentials: Security['credentials']): () => void {
  let isOver = false;
  const dialPlain = (reason: string): void => {
    if (isOver) return;
    cancel = dialWs({
      ...options,
      failed: (other, isRefused) => options.failed(`with TLS: ${reason}; without: ${other}`, isRefused),
    });
  };
  let cancel = dialWs({ ...options, failed: dialPlain }, credentials, SECURE_MILLIS);
  return () => {
    isOver = true;
    cancel();
  };
}
