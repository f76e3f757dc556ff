/**
 * A TLS connection whose session belongs to the C++ addon (native/link/tls.h). It is used for a connection that will
 * become a native link, which the addon reads and writes itself. Node's `TLSSocket` cannot be used for that, because
 * Node cannot hand a TLS session over to the addon.
 *
 * Until the addon takes over the connection, this stream imitates a `TLSSocket`. The same code can thus check the peer,
 * do the WebSocket upgrade and explain failures for both kinds of connection.
 */
import { X509Certificate } from 'node:crypto';
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import type { SecureContextOptions, TLSSocket } from 'node:tls';
import { addon, type NativeTlsSession } from '../../base/addon/addon.ts';
import { NATIVE_PROTOCOL } from '../first-bytes.ts';
import { codeOfReason } from './explain.ts';

/** The part of `TLSSocket` that is needed to check a peer. `NativeTlsSocket` implements it too. */
export type SecureSocket = Duplex &
  Pick<TLSSocket, 'authorized' | 'getPeerX509Certificate' | 'remoteAddress' | 'remotePort'> & {
    readonly authorizationError: unknown;
  };

const NOTHING = Buffer.alloc(0);

/** Maps OpenSSL's certificate errors (`X509_V_ERR_…`) to Node's names. Lists only the errors that explain.ts knows. */
const VERDICTS: ReadonlyMap<number, string> = new Map([
  [2, 'UNABLE_TO_GET_ISSUER_CERT'],
  [7, 'CERT_SIGNATURE_FAILURE'],
  [9, 'CERT_NOT_YET_VALID'],
  [10, 'CERT_HAS_EXPIRED'],
  [18, 'DEPTH_ZERO_SELF_SIGNED_CERT'],
  [19, 'SELF_SIGNED_CERT_IN_CHAIN'],
  [20, 'UNABLE_TO_GET_ISSUER_CERT_LOCALLY'],
  [21, 'UNABLE_TO_VERIFY_LEAF_SIGNATURE'],
  [26, 'INVALID_PURPOSE'],
]);

/**
 * Caches the addon's TLS context for each settings object, because parsing the key takes longer than a handshake.
 * Reloading the certificates creates a new settings object, so the cache never returns an outdated context.
 */
const contexts = new WeakMap<SecureContextOptions, object>();

function contextOf(settings: SecureContextOptions): object {
  const { key, cert, ca } = settings;
  const context = contexts.get(settings) ?? addon().makeTlsContext(`${key}`, `${cert}`, [ca].flat().join(''));
  contexts.set(settings, context);
  return context;
}

/** Parses a DER certificate from a peer. It is wrapped as PEM first, so that Node need not guess the encoding. */
function certificateOf(encoded: Buffer): X509Certificate {
  const lines = encoded.toString('base64').replace(/.{1,64}/g, '$&\n');
  return new X509Certificate(`-----BEGIN CERTIFICATE-----\n${lines}-----END CERTIFICATE-----\n`);
}

const failure = (code: string, message: string): Error => Object.assign(new Error(message), { code });

/**
 * Emits `secureConnect` after the handshake. If the peer's certificate is invalid, the two sides differ:
 * - A dialling socket emits an error instead.
 * - An accepting socket still emits `secureConnect`, so its user must check `authorized`.
 *
 * The stream applies no back-pressure to its input, so the reader must consume or discard all data.
 */
export class NativeTlsSocket extends Duplex implements SecureSocket {
  /** The underlying TCP socket. */
  readonly below: Socket;
  authorized = false;
  authorizationError: string | null = null;
  readonly #isDialled: boolean;
  #session: NativeTlsSession | undefined;
  #certificate: X509Certificate | undefined;
  #isEstablished = false;

  /**
   * Starts the handshake on `below`.
   *
   * @param serverName Null on the accepting side. On the dialling side, the host name to send (SNI), or '' for none.
   * @param protocol The ALPN name that the dialling side offers.
   */
  constructor(below: Socket, settings: SecureContextOptions, serverName: string | null, protocol = NATIVE_PROTOCOL) {
    super({ allowHalfOpen: true });
    this.below = below;
    this.#isDialled = serverName !== null;
    below.on('error', (error) => this.destroy(error)).on('close', () => this.destroy());
    below.on('end', () => this.#ended()).on('data', this.#received);
    try {
      this.#session = new (addon().NativeTlsSession)(contextOf(settings), this.#isDialled, serverName, protocol);
    } catch (error) {
      this.destroy(error as Error);
    }
    // Begin only once connected. If the handshake fails at its first step, the peer then gets the alert that says why.
    if (this.#isDialled && below.connecting) below.once('connect', () => this.#received(NOTHING));
    else if (this.#isDialled) this.#received(NOTHING);
    below.resume();
  }

  get remoteAddress(): string | undefined {
    return this.below.remoteAddress;
  }

  get remotePort(): number | undefined {
    return this.below.remotePort;
  }

  getPeerX509Certificate(): X509Certificate | undefined {
    return this.#certificate;
  }

  /**
   * Stops reading, and returns the TLS session for a native link to take over. Returns null if the session has ended.
   * Bytes that were already decrypted can still be read from this stream.
   */
  release(): NativeTlsSession | null {
    while (this.below.read() !== null); // Each read emits `data`, so the buffered bytes are decrypted.
    this.below.off('data', this.#received);
    return this.#session ?? null;
  }

  override _read(): void {}

  override _write(plain: Buffer, _encoding: string, done: () => void): void {
    this.#exchange(NOTHING, plain);
    done();
  }

  override _final(done: () => void): void {
    this.below.end(done);
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#closeSession();
    this.below.destroy();
    done(error);
  }

  readonly #received = (encrypted: Buffer): void => this.#exchange(encrypted, NOTHING);

  /** Passes received ciphertext and outgoing plaintext to the TLS session, and forwards what the session produces. */
  #exchange(arrived: Buffer, toSend: Buffer): void {
    if (this.#session === undefined || this.destroyed) return;
    const { plain, encrypted, isEstablished, isEnded, failure: reason } = this.#session.exchange(arrived, toSend);
    // Disconnect a peer that provokes TLS replies and never reads them. Only such a peer can fill the write queue,
    // because this stream itself writes just a few bytes.
    if (encrypted !== null && this.below.writableNeedDrain)
      this.destroy(failure('ECONNRESET', 'the peer does not read what is sent to it'));
    else if (encrypted !== null && this.below.writable) this.below.write(encrypted);
    if (reason !== null) this.destroy(failure(codeOfReason(reason), reason));
    if (isEstablished && !this.#isEstablished && !this.destroyed) this.#established(this.#session);
    if (plain !== null && !this.destroyed) this.push(plain);
    if (isEnded) this.#ended();
  }

  #established(session: NativeTlsSession): void {
    this.#isEstablished = true;
    const { certificates, verifyResult } = session.peer();
    try {
      // Link the peer's certificates through `issuerCertificate`, as Node does.
      for (const bytes of certificates.toReversed())
        this.#certificate = Object.defineProperty(certificateOf(bytes), 'issuerCertificate', {
          value: this.#certificate,
        });
    } catch (error) {
      this.destroy(error as Error);
      return;
    }
    this.authorized = verifyResult === 0 && this.#certificate !== undefined;
    if (!this.authorized) this.authorizationError = VERDICTS.get(verifyResult) ?? `X509_V_ERR ${verifyResult}`;
    if (this.authorized || !this.#isDialled) this.emit('secureConnect');
    else this.destroy(failure(`${this.authorizationError}`, `its certificate is invalid: ${this.authorizationError}`));
  }

  #closeSession(): void {
    this.#session?.close();
    this.#session = undefined;
  }

  #ended(): void {
    this.#closeSession();
    if (this.#isEstablished) this.push(null);
    else this.destroy(failure('ECONNRESET', 'the connection was closed before TLS was established'));
  }
}

export const tcpSocketOf = (stream: Socket | NativeTlsSocket): Socket =>
  stream instanceof NativeTlsSocket ? stream.below : stream;
