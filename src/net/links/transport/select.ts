/**
 * Chooses what serves a server's links. By default, the addon serves those between workers and scribes, and Node's sockets
 * serve all others.
 *
 * uWebSockets.js is an optional package, and is loaded only when it is asked for by name. It cannot dial, does not tell whose
 * certificate a client has, and cannot take over a connection from a shared port. So Node's sockets always dial, and always
 * listen on a shared port.
 */
import { addon, type NativeLinks } from '../../../base/addon/addon.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { LOOPBACK_ONLY, type Security } from '../../security.ts';
import type { PortShare } from '../../shared-port.ts';
import { NativeFramings } from './native-framing.ts';
import type { DialOptions, Listener, ListenOptions, Transport } from './transport.ts';
import { listenUws } from './uws.ts';
import { loadUws } from './uws-port.ts';
import type { Uws } from './uws-types.ts';
import { type Dialling, dialWs, listenWs } from './ws.ts';

/**
 * What serves a server's links. With `auto`, the addon serves the links between workers and scribes, and Node's sockets serve
 * the others. With `ws`, Node's sockets serve all links. With `uws`, the optional package uWebSockets.js serves all links that
 * the server accepts.
 */
export type TransportChoice = 'auto' | 'uws' | 'ws';

/** The makers publish on GitHub only. Each release has binaries for a few versions of Node.js: see SECURITY.md. */
const UWS_RELEASE = process.versions.node.startsWith('20.')
  ? 'github:uNetworking/uWebSockets.js#v20.52.0'
  : 'github:uNetworking/uWebSockets.js#v20.67.0';

function whyNotLoaded(error: Error): string {
  if ('code' in error && error.code === 'ERR_MODULE_NOT_FOUND')
    return `uWebSockets.js is not installed (npm install ${UWS_RELEASE})`;
  return `uWebSockets.js does not load here: ${error.message.split('\n')[0]}`;
}

/**
 * Makes the transport of a client, or of a `server`. Rejects with BAD_OPTION if `choice` is `uws` and its binary does not load,
 * or if there are certificates.
 */
export async function selectTransport(
  choice: TransportChoice,
  security: Security = LOOPBACK_ONLY,
  server?: 'scribe' | 'worker',
  share?: PortShare,
): Promise<Transport> {
  const { credentials } = security;
  if (choice === 'uws' && credentials !== null)
    throw new ScriptoriumError(
      'BAD_OPTION',
      'transport uws: uWebSockets.js does not tell whose certificate a client has',
    );
  const nativeUnavailableReason = server === undefined ? null : whyNotNative(choice, security);
  const native = server !== undefined && nativeUnavailableReason === null ? new NativeFramings() : null;
  const parts = { security, share, native, accepting: server === 'scribe' ? native : null, nativeUnavailableReason };
  return new WebSocketTransport(parts, choice === 'uws' && share === undefined ? await requireUws() : null);
}

interface Parts {
  readonly security: Security;
  readonly share: PortShare | undefined;
  readonly native: NativeFramings | null;
  /** The same, if accepted links may be native too. */
  readonly accepting: NativeFramings | null;
  readonly nativeUnavailableReason: string | null;
}

class WebSocketTransport implements Transport {
  readonly name: Transport['name'];
  readonly nativeLinks?: NativeLinks;
  readonly acceptsNative: boolean;
  readonly sharesPort: boolean;
  readonly nativeUnavailableReason?: string;
  readonly #parts: Parts;
  readonly #uws: Uws | null;

  /** `uws`: null if uWebSockets.js is not wanted. */
  constructor(parts: Parts, uws: Uws | null) {
    this.#parts = parts;
    this.#uws = uws;
    this.name = this.#uws !== null ? 'uws' : parts.security.credentials === null ? 'ws' : 'tls';
    this.acceptsNative = parts.accepting !== null;
    this.sharesPort = parts.share !== undefined;
    if (parts.native !== null) this.nativeLinks = parts.native.links;
    if (parts.nativeUnavailableReason !== null) this.nativeUnavailableReason = parts.nativeUnavailableReason;
  }

  listen(options: ListenOptions): Promise<Listener> {
    const { security, accepting, share } = this.#parts;
    return this.#uws === null ? listenWs(options, security, accepting, share) : listenUws(this.#uws, options);
  }

  dial(options: DialOptions): () => void {
    const { credentials } = this.#parts.security;
    return (credentials?.isOptional === true ? dialEither : dialWs)(options, {
      credentials,
      native: this.#parts.native,
    });
  }
}

function whyNotNative(choice: TransportChoice, { credentials }: Security): string | null {
  if (choice !== 'auto') return `the transport ${choice} was chosen`;
  return credentials === null ? null : addon().whyNoNativeTls();
}

/** Loads uWebSockets.js. Rejects with BAD_OPTION, which says how to get the package, if it does not load. */
export async function requireUws(): Promise<Uws> {
  const library = await loadUws();
  if (library instanceof Error)
    throw new ScriptoriumError('BAD_OPTION', `transport uws: ${whyNotLoaded(library)}`, { cause: library });
  return library;
}

/** A port without TLS may say nothing to a TLS handshake. */
const SECURE_MILLIS = 1500;

/** Tries a connection with TLS, and then one without, for peers that have no certificates yet. */
function dialEither(options: DialOptions, dialling: Dialling): () => void {
  let isOver = false;
  const dialPlain = (reason: string): void => {
    if (isOver) return;
    const failed: DialOptions['failed'] = (other, isRefused) =>
      options.failed(`with TLS: ${reason}; without: ${other}`, isRefused);
    cancel = dialWs({ ...options, failed }, { ...dialling, credentials: null });
  };
  let cancel = dialWs({ ...options, failed: dialPlain }, { ...dialling, timeoutMillis: SECURE_MILLIS });
  return () => {
    isOver = true;
    cancel();
  };
}
