/**
 * Holds the TLS key, the certificate and the trusted certificate authorities of one server or client. This is the main
 * file of net/tls.
 *
 * The credentials come from a directory with `tls.key`, `tls.crt` and `ca.crt`. An optional file `revoked` lists the
 * serial numbers of withdrawn certificates. While the directory has a file named `optional`, connections without TLS
 * are allowed too. The files are reloaded when they change. TLS itself checks a certificate only in the handshake, so
 * `Credentials` also watches open connections, and closes them when the peer's certificate expires or is no longer
 * trusted.
 *
 * In this folder, certified-name.ts defines the identity in a certificate, issue.ts makes certificates, and secret.ts
 * derives them from a shared secret. native-socket.ts does TLS in the C++ addon, and code-signature.ts signs code.
 */

import { createPrivateKey, type X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Duplex } from 'node:stream';
import { createSecureContext, type SecureContext, type SecureContextOptions, type TLSSocket } from 'node:tls';
import { type Alarm, Alarms } from '../../base/alarms/alarms.ts';
import { RECURRING_MILLIS, REFUSED_CALLER, UNUSABLE_FILE } from '../../base/alarms/kinds.ts';
import { idleClock, pause, systemClock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { followFiles, timesOf } from '../../base/follow-files.ts';
import type { Logger } from '../../base/log.ts';
import { random } from '../../base/random.ts';
import { throwIfShortage } from '../../base/shortage.ts';
import { type CertifiedName, isRealm, nameIn, uriOf } from './certified-name.ts';
import { certificatesIn, isSignedBy, secretIdOf, serialOf, serialsIn } from './signatures.ts';

/** The pause before a second attempt to load the files at startup. The first may fail while they are being replaced. */
const REPLACED_MILLIS = 200;
/**
 * When an authority is removed from `ca.crt`, the connections that relied on it must be closed and reopened. A leader
 * that lost all its links simultaneously would lose its leadership. So the dialling side closes them one at a time,
 * with this pause between them.
 */
const TURN_MILLIS = 100;
/**
 * When an authority is removed, the accepting side gives the dialling side time to close the connection first. If the
 * connection is still open after a random time between `GRACE_MILLIS` and twice that, the accepting side closes it.
 */
const GRACE_MILLIS = 1000;
/**
 * A connection keeps the certificate with which it was opened, even after a renewal, so it must be closed before that
 * certificate expires. The moment is chosen at random within this last span before the expiry, so that a server does
 * not lose all its links simultaneously.
 */
const LAST_SPAN_MILLIS = 60_000;
/** The longest time between checks for expiry. One long timer would miss an expiry if the wall clock jumps. */
const LONGEST_WAIT_MILLIS = 10_000;
/** The most names that `previousSecretCallers` returns. This keeps a status small. */
const MAX_NAMED_CALLERS = 8;
const REQUIRED = ['tls.key', 'tls.crt', 'ca.crt'] as const;
const REVOKED = 'revoked';
const OPTIONAL = 'optional';
/** The value of `directory` for credentials that are not read from files. */
const MEMORY = 'memory';

/** The texts of `tls.key`, `tls.crt` and `ca.crt`. */
export interface CertificateFiles {
  /** The private key, as PEM. */
  readonly key: string;
  /** The holder's certificates, as PEM. */
  readonly certificates: string;
  /** The trusted certificate authorities, as PEM. */
  readonly bundle: string;
}

/** The whole content of a `Credentials` as plain data, for another thread of the same process. */
export interface CredentialsCopy extends CertificateFiles {
  readonly revoked: ReadonlySet<string>;
  readonly isOptional: boolean;
}

// Certificate chains. A certificate is valid only while every certificate between it and its root is valid.

/** The holder's certificate, followed by its issuer, that issuer's issuer, and so on. */
export type Chain = readonly X509Certificate[];

const MAX_LENGTH = 10;
const PURPOSES = { serverAuth: '1.3.6.1.5.5.7.3.1', clientAuth: '1.3.6.1.5.5.7.3.2' } as const;

const startOf = ({ validFrom }: X509Certificate): number => Date.parse(validFrom);
const endOf = ({ validTo }: X509Certificate): number => Date.parse(validTo);
const isRoot = ({ subject, issuer }: X509Certificate): boolean => subject === issuer;

/** Returns a peer's certificate together with the issuers that the peer sent with it. */
function shownWith(certificate: X509Certificate): Chain {
  const shown = [];
  let next: X509Certificate | undefined = certificate;
  for (; next && shown.length < MAX_LENGTH; next = next.issuerCertificate) shown.push(next);
  return shown;
}

/**
 * Builds the chain of a certificate towards its root, with issuers from both `shown` and `authorities`.
 *
 * Several certificates can fit as the issuer, if an authority was renewed with the same key. We then prefer one that is
 * valid now, next one that is among `authorities`, and finally the one that expires last.
 * @param shown The certificate, followed by the issuers that came with it.
 * @param authorities The trusted authorities.
 */
function chainOf(shown: Chain, authorities: Chain, nowMillis: number): Chain {
  const rank = (certificate: X509Certificate): number =>
    (startOf(certificate) <= nowMillis && nowMillis < endOf(certificate) ? 2 : 0) +
    (authorities.includes(certificate) ? 1 : 0);
  const issuers = [...authorities, ...shown.slice(1)].sort((a, b) => rank(b) - rank(a) || endOf(b) - endOf(a));
  const chain = shown.slice(0, 1);
  for (let last = chain[0]; last !== undefined && chain.length < MAX_LENGTH; ) {
    const issued = last;
    if (authorities.includes(issued) && isRoot(issued)) break;
    last = issuers.find((issuer) => !chain.includes(issuer) && isSignedBy(issued, issuer));
    if (last !== undefined) chain.push(last);
  }
  return chain;
}

const isTrusted = (chain: Chain, authorities: Chain): boolean =>
  chain.some((certificate) => authorities.includes(certificate));

/**
 * Throws if `ca.crt` has an intermediate authority without its root. TLS needs the root, and would reject every
 * certificate from that authority.
 */
function checkRoots(authorities: Chain, shown: Chain): void {
  for (const authority of authorities) {
    const last = chainOf([authority, ...shown], authorities, systemClock.wallMillis()).at(-1)!;
    if (isRoot(last) && authorities.includes(last)) continue;
    const [own, missing] = [authority.subject, last.issuer].map((name) => name?.replaceAll('\n', ', '));
    throw new Error(`ca.crt has the intermediate authority ${own} without its root; add the certificate of ${missing}`);
  }
}

const firstToEnd = (chain: Chain): X509Certificate =>
  chain.reduce((first, certificate) => (endOf(certificate) < endOf(first) ? certificate : first));

/**
 * Returns the reason if a certificate of the chain has expired or is not valid yet; otherwise null.
 * @param subject The name to use in the message for the chain's first certificate.
 */
function whyNotNow(chain: Chain, subject: string, nowMillis: number): string | null {
  for (const [position, certificate] of chain.entries()) {
    const name = position === 0 ? subject : `the authority ${certificate.subject.replaceAll('\n', ', ')} of ${subject}`;
    if (endOf(certificate) <= nowMillis) return `${name} expired on ${certificate.validTo}`;
    if (nowMillis < startOf(certificate))
      return `${name} is not valid before ${certificate.validFrom}; check the clock`;
  }
  return null;
}

/**
 * Returns an extended key usage that the role needs but the chain does not allow, or null. Servers need `clientAuth` as
 * well as `serverAuth`, because they dial each other.
 */
function missingPurpose(chain: Chain, { role }: CertifiedName): string | null {
  const needed: (keyof typeof PURPOSES)[] =
    role === 'scribe' || role === 'worker' ? ['clientAuth', 'serverAuth'] : ['clientAuth'];
  // Node.js puts the extended key usage in `keyUsage`, as numeric OIDs. A certificate without any such OID passes,
  // because it serves any purpose. Deno 2.9 puts only the names of the plain key usage there, so on Deno every
  // certificate passes, and the purpose is checked only in the TLS handshake.
  const isMissing = (purpose: keyof typeof PURPOSES): boolean =>
    chain.some(({ keyUsage }) => keyUsage?.some((usage) => /^\d/.test(usage)) && !keyUsage.includes(PURPOSES[purpose]));
  return needed.find(isMissing) ?? null;
}

/** The parsed content of the files at one moment. A reload replaces it as a whole. */
interface Material {
  readonly name: CertifiedName;
  readonly chain: Chain;
  readonly authorities: readonly X509Certificate[];
  readonly secretIds: readonly string[];
  /** The serial numbers of withdrawn certificates, in lower-case hex, without colons or leading zeros. */
  readonly revoked: ReadonlySet<string>;
  readonly isOptional: boolean;
  readonly settings: SecureContextOptions;
  readonly context: SecureContext;
}

type Identified = Parameters<Credentials['identify']>[0];

/** What is remembered about an open connection, so that its peer can be checked again later. */
interface Guarded {
  /** The certificates that the peer sent. They are stored, because Node.js reports a peer's issuers only once. */
  readonly shown: Chain;
  readonly isDialled: boolean;
  /** When the connection must be closed because a certificate expires, in milliseconds since 1970. */
  endsMillis: number;
}

/**
 * A server's key and certificates, and the authorities that it trusts. They are reloaded when their files change.
 * @throws BAD_CERTIFICATE from the methods that load or check a certificate.
 */
export class Credentials {
  /** Where the files are read from. */
  readonly directory: string;
  readonly #log: Logger;
  /** Alarms about these credentials. They are kept here and not in a server, because servers may share credentials. */
  readonly #alarms: Alarms;
  #material: Material;
  readonly #stop: () => void;
  readonly #guarded = new Map<Identified, Guarded>();
  readonly #listeners = new Set<() => void>();
  #expiryTimer: { readonly atMillis: number; cancel(): void } | null = null;

  private constructor(directory: string, log: Logger, material: Material, seen: string | null) {
    this.directory = directory;
    this.#log = log;
    this.#alarms = new Alarms(log);
    this.#material = material;
    this.#stop = seen === null ? () => {} : followFiles(filesIn(directory), seen, () => this.#readAgain());
  }

  /**
   * Loads a directory. Rejects with BAD_CERTIFICATE if a file is missing or malformed, or the certificate is unusable.
   */
  static async open(directory: string, log: Logger): Promise<Credentials> {
    const seen = await timesOf(filesIn(directory));
    const material = await read(directory).catch(async () => {
      await pause(REPLACED_MILLIS);
      return await read(directory);
    });
    checkUsable(directory, material);
    return new Credentials(directory, log, material, seen);
  }

  /**
   * Creates credentials without files, for a process that issues its own certificates and renews them with `replace`.
   */
  static inMemory(files: CertificateFiles, log: Logger): Credentials {
    return new Credentials(MEMORY, log, materialOf(MEMORY, files), null);
  }

  /** Replaces the key and the certificates, and calls the listeners of `onChange`. */
  replace(files: CertificateFiles): void {
    this.#material = materialOf(MEMORY, files);
    this.#changed();
  }

  /**
   * The present content, for `fromCopy` and `adopt`. A thread that mirrors these credentials needs no secret, and reads
   * no files.
   * @internal
   */
  get copy(): CredentialsCopy {
    const { settings, authorities, revoked, isOptional } = this.#material;
    return {
      key: `${settings.key}`,
      certificates: `${settings.cert}`,
      bundle: authorities.join(''),
      revoked,
      isOptional,
    };
  }

  /** @internal */
  static fromCopy(copy: CredentialsCopy, log: Logger): Credentials {
    return new Credentials(MEMORY, log, materialOfCopy(copy), null);
  }

  /**
   * Takes over a change of the credentials that these were copied from, as if the files had changed.
   * @internal
   */
  adopt(copy: CredentialsCopy): void {
    this.#material = materialOfCopy(copy);
    this.#changed();
  }

  /** The current alarms about the files and about refused callers. A server includes them in its status. */
  get alarms(): readonly Alarm[] {
    return this.#alarms.list();
  }

  /** The identity in our own certificate. */
  get name(): CertifiedName {
    return this.#material.name;
  }

  /** The trusted authorities. There are several while an authority or a secret is being replaced. */
  get authorities(): readonly X509Certificate[] {
    return this.#material.authorities;
  }

  /** The names (see `secretIdOf`) of the trusted secrets, the new secret first. Empty if there is no secret. */
  get secretIds(): readonly string[] {
    return this.#material.secretIds;
  }

  /** Returns some of the connected clients and admins whose certificate comes from the previous secret. */
  previousSecretCallers(): readonly string[] {
    const { authorities, secretIds } = this.#material;
    if (secretIds.length < 2) return [];
    const callers = new Set<string>();
    for (const { shown } of this.#guarded.values()) {
      // The handshake has verified the signature, so it is enough to compare the issuer's key id.
      const name = shown[0]!.checkIssued(authorities[0]!) ? null : nameIn(shown[0]!);
      if (name?.role === 'client' || name?.role === 'admin') callers.add(`${name.role} ${name.id}`);
      if (callers.size === MAX_NAMED_CALLERS) break;
    }
    return [...callers];
  }

  /** Raises an alarm because the TLS handshake of a caller at `host` has failed. It is logged once, not every time. */
  reportRefused(host: string, why: string): void {
    const message = `a caller at ${host} could not connect: ${why}`;
    this.#alarms.raise(REFUSED_CALLER, message, { key: host, forMillis: RECURRING_MILLIS });
  }

  /** When the first-expiring certificate of our chain became valid, in milliseconds since 1970. */
  get startsMillis(): number {
    return startOf(firstToEnd(this.#material.chain));
  }

  /** When our certificate or one of its issuers expires, whichever is first, in milliseconds since 1970. */
  get endsMillis(): number {
    return endOf(firstToEnd(this.#material.chain));
  }

  /** Whether connections without TLS are allowed too. That is the case while a cluster migrates to TLS. */
  get isOptional(): boolean {
    return this.#material.isOptional;
  }

  /** Key, certificate and authorities for the TLS handshakes of a server. */
  get settings(): SecureContextOptions {
    return this.#material.settings;
  }

  /** The same key, certificate and authorities, prepared for the connections that this process opens. */
  get context(): SecureContext {
    return this.#material.context;
  }

  /**
   * Throws BAD_CERTIFICATE unless our certificate is valid and has the identity `server`. Other servers would reject
   * any other certificate.
   */
  checkServes(server: CertifiedName): void {
    const { chain } = this.#material;
    const { role, id } = this.name;
    this.checkCluster(server.clusterId);
    if (role !== server.role || id !== server.id)
      throw unusable(
        this.directory,
        `tls.crt is for ${role} ${id}; ` +
          `run \`scriptorium certificate ${server.role} ${server.id}\` to make a certificate for this server`,
      );
    const why = this.#whyNot(chain);
    if (why !== null) throw unusable(this.directory, why);
  }

  /** Throws BAD_CERTIFICATE if the certificate is for another cluster. */
  checkCluster(clusterId: string): void {
    if (this.name.clusterId !== clusterId && !isRealm(this.name.clusterId))
      throw unusable(this.directory, `tls.crt is for the cluster ${this.name.clusterId}, not for ${clusterId}`);
  }

  /**
   * Returns the identity in the peer's certificate, which the TLS handshake must already have verified. Throws
   * BAD_CERTIFICATE if the certificate is not valid for this cluster.
   *
   * From then on the connection is watched. It is closed:
   * - immediately, if the certificate is withdrawn;
   * - within two seconds, if the certificate's authority is removed from `ca.crt`;
   * - at the latest when the certificate or one of its issuers expires.
   */
  identify(
    socket: Duplex & Pick<TLSSocket, 'getPeerX509Certificate' | 'remoteAddress'>,
    side: 'dialled' | 'accepted',
    certificate = socket.getPeerX509Certificate(),
  ): CertifiedName {
    if (certificate === undefined) throw bad('the peer sent no certificate');
    const name = nameIn(certificate);
    const shown = shownWith(certificate);
    const chain = this.#chainOf(shown);
    const why = this.#whyNot(chain); // This checks the dates too, which TLS skips when it resumes a session.
    if (why !== null || name === null) throw bad(`${why}`);
    const endsMillis = endOfConnection(chain);
    this.#guarded.set(socket, { shown, isDialled: side === 'dialled', endsMillis });
    this.#scheduleExpiry(endsMillis);
    socket.once('close', () => {
      this.#guarded.delete(socket);
      if (this.#guarded.size > 0) return;
      this.#expiryTimer?.cancel();
      this.#expiryTimer = null;
    });
    return name;
  }

  /** Calls `listener` after each change of the files. Returns a function that removes the listener. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Stops looking for changes. Connections stay open. */
  close(): void {
    this.#stop();
  }

  #chainOf(shown: Chain): Chain {
    return chainOf(shown, this.#material.authorities, systemClock.wallMillis());
  }

  #scheduleExpiry(endsMillis: number): void {
    const now = systemClock.wallMillis();
    const atMillis = Math.min(endsMillis, now + LONGEST_WAIT_MILLIS);
    if (this.#expiryTimer !== null && this.#expiryTimer.atMillis <= atMillis) return;
    this.#expiryTimer?.cancel();
    this.#expiryTimer = { atMillis, cancel: idleClock.setTimer(Math.max(0, atMillis - now), () => this.#endExpired()) };
  }

  #endExpired(): void {
    this.#expiryTimer = null;
    const now = systemClock.wallMillis();
    for (const [socket, { endsMillis }] of this.#guarded)
      if (endsMillis <= now) this.#end(socket, "the peer's certificate, or one of its issuers, is expiring");
      else this.#scheduleExpiry(endsMillis);
  }

  /**
   * Returns why the signer of some code (code-signature.ts) is not trusted, or null if it is. Dates are not checked.
   * @param shown The signer's certificate, followed by the issuers that came with it.
   */
  whyNotSigner(shown: Chain): string | null {
    const chain = this.#chainOf(shown);
    // No TLS handshake has verified this chain, so check that each issuer is an authority. Otherwise any holder of a
    // certificate could use its own key to issue a worker's certificate.
    return chain.slice(1).every(({ ca }) => ca)
      ? this.#whyNotTrusted(chain)
      : "its signer's issuer is not an authority";
  }

  /** Returns why a chain is not acceptable now, because of trust or dates; otherwise null. */
  #whyNot(chain: Chain): string | null {
    const name = nameIn(chain[0] as X509Certificate);
    const subject = `the certificate of ${name?.role} ${name?.id}`;
    return this.#whyNotTrusted(chain) ?? whyNotNow(chain, subject, systemClock.wallMillis());
  }

  #whyNotTrusted(chain: Chain): string | null {
    const certificate = chain[0] as X509Certificate;
    const name = nameIn(certificate);
    const { authorities, revoked } = this.#material;
    if (name === null) return 'the certificate has no Scriptorium identity; make one with `scriptorium certificate`';
    const { clusterId, role, id } = name;
    if (clusterId !== this.name.clusterId) return `the certificate of ${role} ${id} is for the cluster ${clusterId}`;
    if (revoked.has(serialOf(certificate))) return `the certificate of ${role} ${id} was withdrawn`;
    if (isTrusted(chain, authorities)) return null;
    return this.secretIds.length > 0
      ? `the certificate of ${role} ${id} comes from another secret, which must be given as the previous secret`
      : `the authority that signed the certificate of ${role} ${id} is not in ca.crt`;
  }

  async #readAgain(): Promise<void> {
    try {
      const material = await read(this.directory);
      if (uriOf(material.name) !== uriOf(this.name))
        throw bad(`the new tls.crt is for another identity, ${uriOf(material.name)}`);
      // Check our own certificate only if it has changed. If an expired certificate made every reload fail, a new
      // `revoked` or `ca.crt` could not take effect.
      if (material.settings.cert !== this.#material.settings.cert) checkUsable(this.directory, material);
      this.#material = material;
    } catch (error) {
      // The files may be half replaced. Keep using the old credentials until the new files are consistent.
      this.#alarms.raise(UNUSABLE_FILE, 'the changed certificate files cannot be used', { cause: error });
      throw error;
    }
    this.#changed();
  }

  /** Checks all open connections against the new credentials, and closes those that are no longer acceptable. */
  #changed(): void {
    this.#alarms.clear(UNUSABLE_FILE);
    this.#log.info({ directory: this.directory, ends: new Date(this.endsMillis) }, 'certificates were read again');
    let turn = 0;
    for (const [socket, guarded] of this.#guarded) {
      const { shown, isDialled } = guarded;
      const chain = this.#chainOf(shown);
      guarded.endsMillis = endOfConnection(chain);
      this.#scheduleExpiry(guarded.endsMillis);
      const why = this.#whyNot(chain);
      if (why === null) continue;
      const end = (): void => this.#end(socket, why);
      if (this.#material.revoked.has(serialOf(shown[0] as X509Certificate))) end();
      else if (isDialled) idleClock.setTimer(Math.min(GRACE_MILLIS, TURN_MILLIS * turn++), end);
      else idleClock.setTimer(GRACE_MILLIS * (1 + random()), end);
    }
    for (const listener of this.#listeners) listener();
  }

  #end(socket: Identified, why: string): void {
    if (socket.destroyed) return;
    this.#log.warn({ remote: socket.remoteAddress, why }, "a connection was ended because of the peer's certificate");
    socket.destroy();
  }
}

const bad = (message: string, cause?: unknown): ScriptoriumError =>
  new ScriptoriumError('BAD_CERTIFICATE', message, { cause });

const unusable = (directory: string, why: string, cause?: unknown): ScriptoriumError =>
  bad(`the files in ${directory} cannot be used: ${why}`, cause);

/** Returns when to close a connection whose peer has this chain. See `LAST_SPAN_MILLIS`. */
function endOfConnection(chain: Chain): number {
  const end = endOf(firstToEnd(chain));
  return end - systemClock.wallMillis() > LAST_SPAN_MILLIS ? end - random() * LAST_SPAN_MILLIS : end;
}

function checkUsable(directory: string, { chain, name }: Material): void {
  const why = whyNotNow(chain, 'tls.crt', systemClock.wallMillis());
  if (why !== null) {
    const remedy = why.startsWith('tls.crt expired') ? '; renew it with `scriptorium certificate renew`' : '';
    throw unusable(directory, why + remedy);
  }
  const purpose = missingPurpose(chain, name);
  if (purpose !== null) throw unusable(directory, `a ${name.role} needs the extended key usage ${purpose} in tls.crt`);
}

const filesIn = (directory: string): readonly string[] =>
  [...REQUIRED, REVOKED, OPTIONAL].map((file) => join(directory, file));

async function read(directory: string): Promise<Material> {
  const load = (file: string): Promise<string> =>
    readFile(join(directory, file), 'utf8').catch((cause: Error) => {
      throwIfShortage(`${join(directory, file)} cannot be read`, cause);
      throw bad(`cannot read ${join(directory, file)}: ${cause.message}`, cause);
    });
  // Read the files in sequence, so that the error always names the same file if several are missing.
  const key = await load('tls.key');
  const certificates = await load('tls.crt');
  const bundle = await load('ca.crt');
  const revoked = await readFile(join(directory, REVOKED), 'utf8').catch((cause: NodeJS.ErrnoException) => {
    if (cause.code === 'ENOENT') return '';
    throwIfShortage(`${join(directory, REVOKED)} cannot be read`, cause);
    throw bad(`cannot read ${join(directory, REVOKED)}: ${cause.message}`, cause);
  });
  const isOptional = existsSync(join(directory, OPTIONAL));
  return { ...materialOf(directory, { key, certificates, bundle }), isOptional, revoked: serialsIn(revoked) };
}

const materialOfCopy = ({ revoked, isOptional, ...files }: CredentialsCopy): Material => ({
  ...materialOf(MEMORY, files),
  revoked,
  isOptional,
});

function materialOf(directory: string, { key, certificates, bundle }: CertificateFiles): Material {
  try {
    const chain = certificatesIn(certificates);
    const [own] = chain;
    const authorities = certificatesIn(bundle);
    if (own === undefined || authorities.length === 0) throw new Error('tls.crt or ca.crt holds no certificate');
    if (!own.checkPrivateKey(createPrivateKey(key))) throw new Error('tls.key does not fit tls.crt');
    checkRoots(authorities, chain);
    const name = nameIn(own);
    if (name === null) throw new Error('tls.crt has no Scriptorium identity; make one with `scriptorium certificate`');
    // Re-encode the certificates: if two files were joined without a line break, OpenSSL silently reads only the first.
    const cert = chain.map(String).join('');
    const settings: SecureContextOptions = { key, cert, ca: authorities.map(String), minVersion: 'TLSv1.3' };
    return {
      name,
      chain: chainOf(chain, authorities, systemClock.wallMillis()),
      isOptional: false,
      authorities,
      secretIds: authorities.flatMap((authority) => secretIdOf(authority) ?? []),
      revoked: new Set(),
      settings,
      context: createSecureContext(settings),
    };
  } catch (cause) {
    throw unusable(directory, (cause as Error).message, cause);
  }
}
