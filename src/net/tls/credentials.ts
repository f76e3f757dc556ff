/**
 * The key, the certificate and the authorities of one server or client, read from a directory: `tls.key`, `tls.crt` and
 * `ca.crt`, and the serial numbers of withdrawn certificates in `revoked`. While there is a file `optional`, connections
 * without TLS are allowed too. When the files change, they are read again.
 */

import { createPrivateKey, type X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Duplex } from 'node:stream';
import { createSecureContext, type SecureContext, type SecureContextOptions, type TLSSocket } from 'node:tls';
import { type Alarm, Alarms } from '../../base/alarms/alarms.ts';
import { UNUSABLE_FILE } from '../../base/alarms/kinds.ts';
import { idleClock, pause, systemClock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { followFiles, timesOf } from '../../base/follow-files.ts';
import type { Logger } from '../../base/log.ts';
import { random } from '../../base/random.ts';
import { type CertifiedName, nameIn, uriOf } from './certified-name.ts';
import { certificatesIn, isSignedBy, serialOf, serialsIn } from './signatures.ts';

/** Whoever replaces the files has replaced all of them after this time. */
const REPLACED_MILLIS = 200;
/**
 * When an authority is removed, all older connections must be opened again. A leader that lost all its links at once would be
 * replaced. So the side that has dialled ends them one at a time, this long apart.
 */
const TURN_MILLIS = 100;
/** The other side leaves it at least this long to do so, and at most twice as long. */
const GRACE_MILLIS = 1000;
/**
 * A connection keeps the certificate with which it was opened, also after a renewal. So that a server does not lose all its
 * links at once, each is ended at some moment in this last span of the certificate's life.
 */
const LAST_SPAN_MILLIS = 60_000;
/** Timers do not follow the wall clock, which may jump. So the end of a certificate is looked for again after this long. */
const LONGEST_WAIT_MILLIS = 10_000;
const REQUIRED = ['tls.key', 'tls.crt', 'ca.crt'] as const;
const REVOKED = 'revoked';
const OPTIONAL = 'optional';
const MEMORY = 'memory';

/** The texts of `tls.key`, `tls.crt` and `ca.crt`. */
export interface CertificateFiles {
  /** The private key, as PEM. */
  readonly key: string;
  /** The holder's certificates, as PEM. */
  readonly certificates: string;
  /** The authorities that it trusts, as PEM. */
  readonly bundle: string;
}

// What the certificates between a holder and its root allow. A certificate works only while all of them do.

/** The holder's certificate, then each one's issuer. */
export type Chain = readonly X509Certificate[];

const MAX_LENGTH = 10;
const PURPOSES = { serverAuth: '1.3.6.1.5.5.7.3.1', clientAuth: '1.3.6.1.5.5.7.3.2' } as const;

const startOf = ({ validFrom }: X509Certificate): number => Date.parse(validFrom);
const endOf = ({ validTo }: X509Certificate): number => Date.parse(validTo);
const isRoot = ({ subject, issuer }: X509Certificate): boolean => subject === issuer;

/** The certificates that a peer has shown. */
function shownWith(certificate: X509Certificate): Chain {
  const shown = [];
  for (
    let one: X509Certificate | undefined = certificate;
    one && shown.length < MAX_LENGTH;
    one = one.issuerCertificate
  )
    shown.push(one);
  return shown;
}

/**
 * Follows the issuers of the first certificate that is shown. An authority that was renewed with its key is there twice:
 * one that is valid now is preferred, then a trusted one, then the one that ends last.
 */
function chainOf(shown: Chain, authorities: Chain, nowMillis: number): Chain {
  const rank = (one: X509Certificate): number =>
    (startOf(one) <= nowMillis && nowMillis < endOf(one) ? 2 : 0) + (authorities.includes(one) ? 1 : 0);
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

const isTrusted = (chain: Chain, authorities: Chain): boolean => chain.some((one) => authorities.includes(one));

/** A handshake accepts only a chain that ends at a root in `ca.crt`, so an intermediate without its root would admit nobody. */
function checkRoots(authorities: Chain, shown: Chain): void {
  for (const authority of authorities) {
    const last = chainOf([authority, ...shown], authorities, systemClock.wallMillis()).at(-1)!;
    if (isRoot(last) && authorities.includes(last)) continue;
    const [own, missing] = [authority.subject, last.issuer].map((name) => name?.replaceAll('\n', ', '));
    throw new Error(`ca.crt has the intermediate authority ${own} without its root; add the certificate of ${missing}`);
  }
}

const firstToEnd = (chain: Chain): X509Certificate =>
  chain.reduce((first, one) => (endOf(one) < endOf(first) ? one : first));

/** Why the dates of the chain rule it out now; otherwise null. `subject` names the holder's certificate. */
function whyNotNow(chain: Chain, subject: string, nowMillis: number): string | null {
  for (const [position, one] of chain.entries()) {
    const it = position === 0 ? subject : `the authority ${one.subject.replaceAll('\n', ', ')} of ${subject}`;
    if (endOf(one) <= nowMillis) return `${it} has ended on ${one.validTo}`;
    if (nowMillis < startOf(one)) return `${it} is not valid before ${one.validFrom}; check the clock`;
  }
  return null;
}

/** The extended key usage that the role needs and the chain rules out; otherwise null. Servers also call each other. */
function missingPurpose(chain: Chain, { role }: CertifiedName): string | null {
  const needed: (keyof typeof PURPOSES)[] =
    role === 'scribe' || role === 'worker' ? ['clientAuth', 'serverAuth'] : ['clientAuth'];
  // Node calls the extended key usage `keyUsage`. A certificate without it serves any purpose.
  // Deno gives the names of the plain key usage there, which tell nothing. The server's handshake checks the purpose anyway.
  const isMissing = (purpose: keyof typeof PURPOSES): boolean =>
    chain.some(({ keyUsage }) => keyUsage?.some((usage) => /^\d/.test(usage)) && !keyUsage.includes(PURPOSES[purpose]));
  return needed.find(isMissing) ?? null;
}

/** One consistent state of the files. */
interface Material {
  readonly name: CertifiedName;
  readonly chain: Chain;
  readonly authorities: readonly X509Certificate[];
  /** Serial numbers in lower-case hex, without colons or leading zeros. */
  readonly revoked: ReadonlySet<string>;
  readonly isOptional: boolean;
  readonly settings: SecureContextOptions;
  readonly context: SecureContext;
}

type Identified = Parameters<Credentials['identify']>[0];

/** The other side of an open connection. Node gives out its certificate with the issuers only once, so it is kept. */
interface Guarded {
  readonly shown: Chain;
  readonly isDialled: boolean;
  /** When the connection is ended, in milliseconds since 1970. */
  endsMillis: number;
}

/**
 * A server's key and certificates, and the authorities that it trusts. They follow their files.
 * @throws BAD_CERTIFICATE from the methods that load or check one.
 */
export class Credentials {
  /** Where the files are read from. */
  readonly directory: string;
  readonly #log: Logger;
  /** Their own list, since several servers of a process may share them. */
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

  /** Rejects with BAD_CERTIFICATE if a file is missing or malformed, or if key, dates or purposes rule out its use. */
  static async open(directory: string, log: Logger): Promise<Credentials> {
    const seen = await timesOf(filesIn(directory));
    const material = await read(directory).catch(async () => {
      await pause(REPLACED_MILLIS);
      return await read(directory);
    });
    checkUsable(directory, material);
    return new Credentials(directory, log, material, seen);
  }

  /** For a holder that makes its own certificates, and renews them with `replace`. */
  static inMemory(files: CertificateFiles, log: Logger): Credentials {
    return new Credentials(MEMORY, log, materialOf(MEMORY, files), null);
  }

  /** Takes these texts in place of the current ones, and tells the listeners of `onChange`. */
  replace(files: CertificateFiles): void {
    this.#material = materialOf(MEMORY, files);
    this.#changed();
  }

  /** What is wrong with the files. The status of a server includes it. */
  get alarms(): readonly Alarm[] {
    return this.#alarms.list();
  }

  /** Whom the certificate names. */
  get name(): CertifiedName {
    return this.#material.name;
  }

  /** When the certificate of the chain that ends first began, in milliseconds since 1970. */
  get startsMillis(): number {
    return startOf(firstToEnd(this.#material.chain));
  }

  /** When the certificate or one of its authorities ends, in milliseconds since 1970. */
  get endsMillis(): number {
    return endOf(firstToEnd(this.#material.chain));
  }

  /** Whether a cluster is changing over to certificates, so that connections without TLS are allowed too. */
  get isOptional(): boolean {
    return this.#material.isOptional;
  }

  /** Key, certificate and authorities for the TLS handshakes of a server. */
  get settings(): SecureContextOptions {
    return this.#material.settings;
  }

  /** The same for connections that this process opens. */
  get context(): SecureContext {
    return this.#material.context;
  }

  /** Throws BAD_CERTIFICATE unless the other servers will accept the certificate for this server. */
  checkServes(server: CertifiedName): void {
    const { chain } = this.#material;
    const { role, id } = this.name;
    this.checkCluster(server.clusterId);
    if (role !== server.role || id !== server.id)
      throw unusable(
        this.directory,
        `tls.crt is for ${role} ${id}; \`scriptorium certificate ${server.role} ${server.id}\` makes one for this server`,
      );
    const why = this.#whyNot(chain);
    if (why !== null) throw unusable(this.directory, why);
  }

  /** Throws BAD_CERTIFICATE if the certificate is for another cluster. */
  checkCluster(clusterId: string): void {
    if (this.name.clusterId !== clusterId)
      throw unusable(this.directory, `tls.crt is for the cluster ${this.name.clusterId}, not for ${clusterId}`);
  }

  /**
   * Whom the other side's certificate names. The handshake must have verified it. Keeps the connection under observation:
   * it is ended at once when the certificate is withdrawn, within two seconds when its authority is removed, and at the latest
   * when one of its chain ends. Throws BAD_CERTIFICATE if the certificate is not a valid one of this cluster.
   */
  identify(
    socket: Duplex & Pick<TLSSocket, 'getPeerX509Certificate' | 'remoteAddress'>,
    side: 'dialled' | 'accepted',
    certificate = socket.getPeerX509Certificate(),
  ): CertifiedName {
    if (certificate === undefined) throw bad('there is no certificate');
    const name = nameIn(certificate);
    const shown = shownWith(certificate);
    const chain = this.#chainOf(shown);
    const why = this.#whyNot(chain); // the handshake of a resumed session looks at no dates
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

  /** Calls `listener` after each change of the files. Returns a function that ends this. */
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
      if (endsMillis <= now) this.#end(socket, 'the certificate with which it was opened, or its authority, ends');
      else this.#scheduleExpiry(endsMillis);
  }

  /** Why a signature by the first of these certificates does not count; otherwise null. Dates do not matter for one. */
  whyNotSigner(shown: Chain): string | null {
    const chain = this.#chainOf(shown);
    // No handshake has looked at this chain, and any holder can sign a certificate that names a worker.
    return chain.slice(1).every(({ ca }) => ca) ? this.#whyNotTrusted(chain) : 'its signer has no authority as issuer';
  }

  #whyNot(chain: Chain): string | null {
    const name = nameIn(chain[0] as X509Certificate);
    const subject = `the certificate of ${name?.role} ${name?.id}`;
    return this.#whyNotTrusted(chain) ?? whyNotNow(chain, subject, systemClock.wallMillis());
  }

  #whyNotTrusted(chain: Chain): string | null {
    const certificate = chain[0] as X509Certificate;
    const name = nameIn(certificate);
    const { authorities, revoked } = this.#material;
    if (name === null) return 'the certificate names nobody; `scriptorium certificate` makes one that does';
    const { clusterId, role, id } = name;
    if (clusterId !== this.name.clusterId) return `the certificate of ${role} ${id} is for the cluster ${clusterId}`;
    if (revoked.has(serialOf(certificate))) return `the certificate of ${role} ${id} was withdrawn`;
    if (!isTrusted(chain, authorities))
      return `the authority that signed the certificate of ${role} ${id} is not in ca.crt`;
    return null;
  }

  async #readAgain(): Promise<void> {
    try {
      const material = await read(this.directory);
      if (uriOf(material.name) !== uriOf(this.name)) throw bad(`tls.crt is for ${uriOf(material.name)} now`);
      // With the same certificate, the other files count whatever its state: they may withdraw somebody.
      if (material.settings.cert !== this.#material.settings.cert) checkUsable(this.directory, material);
      this.#material = material;
    } catch (error) {
      // The files may be half replaced. The former ones are used until the new ones fit together.
      this.#alarms.raise(UNUSABLE_FILE, 'changed certificates are not used', { cause: error });
      throw error;
    }
    this.#changed();
  }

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
    this.#log.warn({ remote: socket.remoteAddress, why }, 'a connection was ended');
    socket.destroy();
  }
}

const bad = (message: string, cause?: unknown): ScriptoriumError =>
  new ScriptoriumError('BAD_CERTIFICATE', message, { cause });

const unusable = (directory: string, why: string, cause?: unknown): ScriptoriumError =>
  bad(`the files in ${directory} cannot be used: ${why}`, cause);

function endOfConnection(chain: Chain): number {
  const end = endOf(firstToEnd(chain));
  return end - systemClock.wallMillis() > LAST_SPAN_MILLIS ? end - random() * LAST_SPAN_MILLIS : end;
}

function checkUsable(directory: string, { chain, name }: Material): void {
  const why = whyNotNow(chain, 'tls.crt', systemClock.wallMillis());
  if (why !== null) {
    const remedy = why.startsWith('tls.crt has ended') ? '; `scriptorium certificate renew` makes a new one' : '';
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
      throw bad(`cannot read ${join(directory, file)}: ${cause.message}`, cause);
    });
  // One after the other, so that the same missing files always give the same error.
  const key = await load('tls.key');
  const certificates = await load('tls.crt');
  const bundle = await load('ca.crt');
  const revoked = await readFile(join(directory, REVOKED), 'utf8').catch((cause: NodeJS.ErrnoException) => {
    if (cause.code === 'ENOENT') return '';
    throw bad(`cannot read ${join(directory, REVOKED)}: ${cause.message}`, cause);
  });
  const isOptional = existsSync(join(directory, OPTIONAL));
  return { ...materialOf(directory, { key, certificates, bundle }), isOptional, revoked: serialsIn(revoked) };
}

function materialOf(directory: string, { key, certificates, bundle }: CertificateFiles): Material {
  try {
    const chain = certificatesIn(certificates);
    const [own] = chain;
    const authorities = certificatesIn(bundle);
    if (own === undefined || authorities.length === 0) throw new Error('tls.crt or ca.crt holds no certificate');
    if (!own.checkPrivateKey(createPrivateKey(key))) throw new Error('tls.key does not fit tls.crt');
    checkRoots(authorities, chain);
    const name = nameIn(own);
    if (name === null) throw new Error('tls.crt names nobody; `scriptorium certificate` makes one that does');
    // Where two files were joined without a line break, OpenSSL silently stops at the first certificate.
    const cert = chain.map(String).join('');
    const settings: SecureContextOptions = { key, cert, ca: authorities.map(String), minVersion: 'TLSv1.3' };
    return {
      name,
      chain: chainOf(chain, authorities, systemClock.wallMillis()),
      isOptional: false,
      authorities,
      revoked: new Set(),
      settings,
      context: createSecureContext(settings),
    };
  } catch (cause) {
    throw unusable(directory, (cause as Error).message, cause);
  }
}
