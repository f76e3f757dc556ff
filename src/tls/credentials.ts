/**
 * The key, the certificate and the authorities of one server or client, read from a directory: `tls.key`, `tls.crt` and
 * `ca.crt`, and the serial numbers of withdrawn certificates in `revoked`. While there is a file `optional`, connections
 * without TLS are allowed too. When the files change, they are read again.
 */
import { createPrivateKey, type X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createSecureContext, type SecureContext, type SecureContextOptions, type TLSSocket } from 'node:tls';
import { idleClock, pause, systemClock } from '../base/clock.ts';
import { followFiles, timesOf } from '../base/follow-files.ts';
import type { Logger } from '../base/log.ts';
import { random } from '../base/random.ts';
import { ScriptoriumError } from '../errors.ts';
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
const REQUIRED = ['tls.key', 'tls.crt', 'ca.crt'] as const;
const REVOKED = 'revoked';
const OPTIONAL = 'optional';

/** One consistent state of the files. */
interface Material {
  readonly name: CertifiedName;
  readonly startsMillis: number;
  readonly endsMillis: number;
  readonly authorities: readonly X509Certificate[];
  /** As `serialOf` gives them. */
  readonly revoked: ReadonlySet<string>;
  readonly isOptional: boolean;
  readonly settings: SecureContextOptions;
  readonly context: SecureContext;
}

/** The other side of an open connection. Node gives out its certificate with the issuers only once, so it is kept. */
interface Guarded {
  readonly certificate: X509Certificate;
  readonly isDialled: boolean;
}

export class Credentials {
  readonly directory: string;
  readonly #log: Logger;
  #material: Material;
  readonly #stop: () => void;
  readonly #guarded = new Map<TLSSocket, Guarded>();
  readonly #listeners = new Set<() => void>();

  private constructor(directory: string, log: Logger, material: Material, seen: string) {
    this.directory = directory;
    this.#log = log;
    this.#material = material;
    this.#stop = followFiles(filesIn(directory), seen, () => this.#readAgain());
  }

  /** Rejects with BAD_CERTIFICATE if a file is missing or malformed, or if the key does not fit the certificate. */
  static async open(directory: string, log: Logger): Promise<Credentials> {
    const seen = await timesOf(filesIn(directory));
    const material = await read(directory).catch(async () => {
      await pause(REPLACED_MILLIS);
      return await read(directory);
    });
    return new Credentials(directory, log, material, seen);
  }

  /** Whom the certificate names. */
  get name(): CertifiedName {
    return this.#material.name;
  }

  /** When the certificate began, in milliseconds since 1970. */
  get startsMillis(): number {
    return this.#material.startsMillis;
  }

  /** When the certificate ends, in milliseconds since 1970. */
  get endsMillis(): number {
    return this.#material.endsMillis;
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

  /**
   * Whom the other side's certificate names. The handshake must have verified it. Keeps the connection under observation:
   * it is ended at once when the certificate is withdrawn, and within two seconds when its authority is removed. Throws
   * BAD_CERTIFICATE if the certificate is not one of this cluster.
   */
  identify(
    socket: TLSSocket,
    side: 'dialled' | 'accepted',
    certificate = socket.getPeerX509Certificate(),
  ): CertifiedName {
    if (certificate === undefined) throw bad('there is no certificate');
    const name = nameIn(certificate);
    const why = this.#whyNot(certificate, name);
    if (why !== null || name === null) throw bad(`${why}`);
    this.#guarded.set(socket, { certificate, isDialled: side === 'dialled' });
    socket.once('close', () => this.#guarded.delete(socket));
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

  #whyNot(certificate: X509Certificate, name: CertifiedName | null): string | null {
    const { authorities, revoked } = this.#material;
    if (name === null) return 'the certificate names nobody; `scriptorium certificate` makes one that does';
    const { clusterId, role, id } = name;
    if (clusterId !== this.name.clusterId) return `the certificate of ${role} ${id} is for the cluster ${clusterId}`;
    if (revoked.has(serialOf(certificate))) return `the certificate of ${role} ${id} was withdrawn`;
    for (let issued: X509Certificate | undefined = certificate; issued; issued = issued.issuerCertificate)
      if (authorities.some((authority) => isSignedBy(issued!, authority))) return null;
    return `the authority that signed the certificate of ${role} ${id} is not in ca.crt`;
  }

  async #readAgain(): Promise<void> {
    try {
      const material = await read(this.directory);
      if (uriOf(material.name) !== uriOf(this.name)) throw bad(`tls.crt is for ${uriOf(material.name)} now`);
      this.#material = material;
    } catch (error) {
      // The files may be half replaced. The former ones are used until the new ones fit together.
      this.#complain(String(error));
      throw error;
    }
    this.#changed();
  }

  #complaint = '';

  #complain(complaint: string): void {
    if (complaint === this.#complaint) return;
    this.#complaint = complaint;
    this.#log.warn({ directory: this.directory, error: complaint }, 'changed certificates are not used');
  }

  #changed(): void {
    this.#complaint = '';
    this.#log.info({ directory: this.directory, ends: new Date(this.endsMillis) }, 'certificates were read again');
    let turn = 0;
    for (const [socket, { certificate, isDialled }] of this.#guarded) {
      const why = this.#whyNot(certificate, nameIn(certificate));
      if (why === null) continue;
      const end = (): void => this.#end(socket, why);
      if (this.#material.revoked.has(serialOf(certificate))) end();
      else if (isDialled) idleClock.setTimer(Math.min(GRACE_MILLIS, TURN_MILLIS * turn++), end);
      else idleClock.setTimer(GRACE_MILLIS * (1 + random()), end);
    }
    for (const listener of this.#listeners) listener();
  }

  #end(socket: TLSSocket, why: string): void {
    if (socket.destroyed) return;
    this.#log.warn({ remote: socket.remoteAddress, why }, 'a connection was ended');
    socket.destroy();
  }
}

const bad = (message: string, cause?: unknown): ScriptoriumError =>
  new ScriptoriumError('BAD_CERTIFICATE', message, { cause });

const filesIn = (directory: string): readonly string[] =>
  [...REQUIRED, REVOKED, OPTIONAL].map((file) => join(directory, file));

async function read(directory: string): Promise<Material> {
  const load = (file: string): Promise<string> =>
    readFile(join(directory, file), 'utf8').catch((cause: Error) => {
      throw bad(`cannot read ${join(directory, file)}: ${cause.message}`, cause);
    });
  // One after the other, so that the same missing files always give the same error.
  const [key, certificates, bundle] = [await load('tls.key'), await load('tls.crt'), await load('ca.crt')];
  const revoked = await readFile(join(directory, REVOKED), 'utf8').catch((cause: NodeJS.ErrnoException) => {
    if (cause.code === 'ENOENT') return '';
    throw bad(`cannot read ${join(directory, REVOKED)}: ${cause.message}`, cause);
  });
  try {
    const chain = certificatesIn(certificates);
    const [own] = chain;
    const authorities = certificatesIn(bundle);
    if (own === undefined || authorities.length === 0) throw new Error('tls.crt or ca.crt holds no certificate');
    if (!own.checkPrivateKey(createPrivateKey(key))) throw new Error('tls.key does not fit tls.crt');
    const name = nameIn(own);
    if (name === null) throw new Error('tls.crt names nobody; `scriptorium certificate` makes one that does');
    if (Date.parse(own.validTo) < systemClock.wallMillis())
      throw new Error(`tls.crt has ended on ${own.validTo}; \`scriptorium certificate renew\` makes a new one`);
    // Where two files were joined without a line break, OpenSSL silently stops at the first certificate.
    const cert = chain.map(String).join('');
    const settings: SecureContextOptions = { key, cert, ca: authorities.map(String), minVersion: 'TLSv1.3' };
    return {
      name,
      startsMillis: Date.parse(own.validFrom),
      endsMillis: Date.parse(own.validTo),
      isOptional: existsSync(join(directory, OPTIONAL)),
      authorities,
      revoked: serialsIn(revoked),
      settings,
      context: createSecureContext(settings),
    };
  } catch (cause) {
    throw bad(`the files in ${directory} cannot be used: ${(cause as Error).message}`, cause);
  }
}
