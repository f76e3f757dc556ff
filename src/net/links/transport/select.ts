/**
 * Chooses the transport of a client or a server. By default, the C++ addon serves the links between workers and scribes
 * ("native" links), and Node's sockets serve all others.
 *
 * The transport `uws` uses uWebSockets.js, an optional package that is loaded only if chosen. It has three limits:
 * - It cannot dial, so Node's sockets still do the dialling.
 * - It cannot serve a port that a scribe and a worker share, so Node's sockets still serve such a port.
 * - It cannot report a client's certificate, so `uws` is refused with TLS.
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
 * The transport of a server's links:
 * - `auto`: the addon serves the links between workers and scribes, and Node's sockets serve the other links.
 * - `ws`: Node's sockets serve all links.
 * - `uws`: the optional package uWebSockets.js serves incoming links. A node's shared port still uses Node's sockets.
 */
export type TransportChoice = 'auto' | 'uws' | 'ws';

/** uWebSockets.js is published only on GitHub. Each release supports a few versions of Node.js: see SECURITY.md. */
const UWS_RELEASE = process.versions.node.startsWith('20.')
  ? 'github:uNetworking/uWebSockets.js#v20.52.0'
  : 'github:uNetworking/uWebSockets.js#v20.67.0';

function whyNotLoaded(error: Error): string {
  if ('code' in error && error.code === 'ERR_MODULE_NOT_FOUND')
    return `uWebSockets.js is not installed; run \`npm install ${UWS_RELEASE}\``;
  return `uWebSockets.js cannot be loaded: ${error.message.split('\n')[0]}`;
}

/**
 * Creates the transport of a client or a server. If `choice` is `uws`, rejects with BAD_OPTION when uWebSockets.js
 * cannot be loaded, or when `security` has certificates.
 * @param server The server's role, or undefined for a client.
 * @param share Given if the server shares its port, as the scribe and the worker of a node do.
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
      "transport uws cannot serve TLS, because uWebSockets.js cannot report a client's certificate",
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
  /** Equal to `native` on a scribe. Null on a worker or a client, because only scribes accept native links. */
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

  /** `uws` is the loaded library uWebSockets.js, or null to listen with Node's sockets. */
  constructor(parts: Parts, uws: Uws | null) {
    this.#parts = parts;
    this.#uws = uws;
    this.name = this.#uws !== null ? 'uws' : parts.security.credentials === null ? 'ws' : 'tls';
    this.acceptsNative = parts.accepting !== null;
    this.sharesPort = parts.share !== undefined && !parts.share.isOnlyRole;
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

/** Loads uWebSockets.js. If that fails, rejects with BAD_OPTION and a message that says how to get the package. */
export async function requireUws(): Promise<Uws> {
  const library = await loadUws();
  if (library instanceof Error)
    throw new ScriptoriumError('BAD_OPTION', `transport uws: ${whyNotLoaded(library)}`, { cause: library });
  return library;
}

/** The timeout of the attempt with TLS. It is short, because a port without TLS may never answer a TLS handshake. */
const SECURE_MILLIS = 1500;

/**
 * Dials with TLS, and dials again without TLS if that fails. Used while certificates are optional, because some peers
 * may not have a certificate yet.
 */
function dialEither(options: DialOptions, dialling: Dialling): () => void {
  let isCancelled = false;
  const dialPlain = (reason: string): void => {
    if (isCancelled) return;
    const failed: DialOptions['failed'] = (other, isRefused) =>
      options.failed(`with TLS: ${reason}; without: ${other}`, isRefused);
    cancel = dialWs({ ...options, failed }, { ...dialling, credentials: null });
  };
  let cancel = dialWs({ ...options, failed: dialPlain }, { ...dialling, timeoutMillis: SECURE_MILLIS });
  return () => {
    isCancelled = true;
    cancel();
  };
}
