/**
 * The certificate authority of a cluster whose operator manages certificates with `scriptorium certificate`. The
 * authority is a directory with these files:
 * - `ca.key`: the private key that signs certificates.
 * - `ca.crt`: the authority's own certificates, which servers and clients must trust. The code calls them the bundle.
 * - `issued.crt`: every certificate that was issued to a holder, that is, to a server, client or operator.
 * - `revoked`: the serial numbers of revoked certificates.
 * - `optional`: exists only while the cluster migrates to TLS and still accepts connections without it.
 *
 * Each holder has a directory with its certificate and with copies of `ca.crt`, `revoked` and `optional`.
 * certificates.ts manages those directories, and own-certificate.ts renews the certificate of a running server.
 */
import { createPrivateKey, type X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { open, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { type CertifiedName, nameIn } from '../../../net/tls/certified-name.ts';
import { signCode } from '../../../net/tls/code-signature.ts';
import type { CertificateRequest, CertificateWithKey } from '../../../net/tls/issue.ts';
import { certificatesIn, isSignedBy, serialOf, serialsIn } from '../../../net/tls/signatures.ts';
import { cannotMake } from '../../../storage/file-errors.ts';
import { syncFile } from '../../../storage/sync-file.ts';
import { createDirectory, OWNER_ONLY, replaceFile } from '../files/directories.ts';

const AUTHORITY_DAYS = 3650;

/** The marker file `optional`. A server or client whose directory has it also allows connections without TLS. */
export const OPTIONAL_FILE = { optional: { content: 'until `scriptorium certificate require`\n' } };

/** An issued certificate and its current status. */
export interface IssuedCertificate {
  readonly name: CertifiedName;
  readonly certificate: X509Certificate;
  readonly isRevoked: boolean;
  readonly hasEnded: boolean;
  /** False if the certificate was signed with an earlier key of the authority (see `replace`). */
  readonly isCurrent: boolean;
}

export const holderOf = ({ role, id }: CertifiedName): string => `${role}/${id}`;

export const hasAuthority = (directory: string): boolean => existsSync(join(directory, 'ca.key'));

/** Creates a new authority in `directory`. Rejects with NOT_EMPTY if the directory holds anything. */
export async function createAuthorityDirectory(
  directory: string,
  clusterId: string,
  isOptional: boolean,
): Promise<Authority> {
  await createDirectory(directory, async () => {
    const { createAuthority } = await import('../../../net/tls/issue.ts');
    const { certificate, key } = await createAuthority(clusterId, AUTHORITY_DAYS);
    return {
      'ca.crt': { content: certificate },
      'ca.key': { content: key, mode: OWNER_ONLY },
      ...(isOptional && OPTIONAL_FILE),
    };
  });
  return await Authority.open(directory);
}

/**
 * Calls `use` with the authority in `directory`, creating the authority if there is none. If `use` fails, a newly
 * created authority is removed again.
 */
export async function withAuthority<T>(
  directory: string,
  clusterId: string,
  use: (authority: Authority) => Promise<T>,
): Promise<T> {
  if (hasAuthority(directory)) return await use(await Authority.open(directory));
  const authority = await createAuthorityDirectory(directory, clusterId, false);
  try {
    return await use(authority);
  } catch (error) {
    await rm(directory, { recursive: true, force: true });
    throw error;
  }
}

export class Authority {
  readonly directory: string;
  readonly #key: string;
  /** The authority's own certificate for `#key`. */
  readonly #own: X509Certificate;
  readonly #bundle: string;
  #revoked: string;

  private constructor(directory: string, key: string, own: X509Certificate, bundle: string, revoked: string) {
    this.directory = directory;
    this.#key = key;
    this.#own = own;
    this.#bundle = bundle;
    this.#revoked = revoked;
  }

  /** Loads the authority from `directory`. Rejects with BAD_OPTION if the directory holds no authority. */
  static async open(directory: string): Promise<Authority> {
    const bad = (why: string, cause?: unknown): ScriptoriumError =>
      new ScriptoriumError('BAD_OPTION', `no certificate authority in ${directory}: ${why}`, { cause });
    if (!hasAuthority(directory))
      throw bad('create one with `scriptorium certificate init`, or give another directory with --ca');
    try {
      const [key, bundle] = await Promise.all(
        ['ca.key', 'ca.crt'].map((name) => readFile(join(directory, name), 'utf8')),
      );
      const privateKey = createPrivateKey(key!);
      const own = certificatesIn(bundle!).find((certificate) => certificate.checkPrivateKey(privateKey));
      if (own === undefined) throw new Error('ca.key matches no certificate in ca.crt');
      return new Authority(directory, key!, own, bundle!, (await readIfThere(join(directory, 'revoked'))) ?? '');
    } catch (cause) {
      throw bad((cause as Error).message, cause);
    }
  }

  /** The certificates that servers and clients must trust, as PEM text. There are two during a key replacement. */
  get bundle(): string {
    return this.#bundle;
  }

  /** The serial numbers of revoked certificates, one per line, with comments after `#`. */
  get revoked(): string {
    return this.#revoked;
  }

  /** Whether connections without certificates are still accepted. */
  get isOptional(): boolean {
    return existsSync(join(this.directory, 'optional'));
  }

  /** Makes TLS mandatory, by removing the file `optional`. */
  async require(): Promise<void> {
    await rm(join(this.directory, 'optional'), { force: true });
  }

  /** The authority's certificate for its current signing key. */
  get certificate(): X509Certificate {
    return this.#own;
  }

  /** Generates a key and signs a certificate for it. The certificate is durable in `issued.crt` when this resolves. */
  async issue(request: CertificateRequest): Promise<CertificateWithKey> {
    const { issueCertificate } = await import('../../../net/tls/issue.ts');
    const made = await issueCertificate({ certificate: this.#own.toString(), key: this.#key }, request);
    await appendSynced(join(this.directory, 'issued.crt'), made.certificate);
    return made;
  }

  /**
   * Signs the code of a restored cluster. In a cluster with certificates, workers accept only code that a worker has
   * signed. So this method signs with a throwaway worker certificate, which is not in `issued.crt` and needs no renewal
   * or revocation.
   */
  async vouchFor(clusterId: string, code: Uint8Array): Promise<string> {
    const { issueCertificate } = await import('../../../net/tls/issue.ts');
    const request = { name: { clusterId, role: 'worker', id: 'restore' } as const, hosts: [], days: 0 };
    const { certificate, key } = await issueCertificate({ certificate: this.#own.toString(), key: this.#key }, request);
    return signCode({ settings: { cert: certificate, key } }, code);
  }

  /** Returns whether the certificate was signed with the current key, or with an earlier key that is still trusted. */
  hasSigned(certificate: X509Certificate): boolean {
    return certificatesIn(this.#bundle).some((authority) => isSignedBy(certificate, authority));
  }

  hasRevoked(certificate: X509Certificate): boolean {
    return serialsIn(this.#revoked).has(serialOf(certificate));
  }

  /** Returns all issued certificates, oldest first. Rejects with BAD_OPTION if `issued.crt` cannot be read. */
  async issued(): Promise<readonly IssuedCertificate[]> {
    const now = systemClock.wallMillis();
    return (await certificatesAt(join(this.directory, 'issued.crt'))).flatMap((certificate) => {
      const name = nameIn(certificate);
      if (name === null) return [];
      const hasEnded = Date.parse(certificate.validTo) <= now;
      const isCurrent = isSignedBy(certificate, this.#own);
      return { name, certificate, isRevoked: this.hasRevoked(certificate), hasEnded, isCurrent };
    });
  }

  /** Returns the newest certificate of each holder. */
  async newest(): Promise<readonly IssuedCertificate[]> {
    return [...new Map((await this.issued()).map((issued) => [holderOf(issued.name), issued])).values()];
  }

  /** Revokes all certificates of a holder, such as `scribe/a`. Returns the number of newly revoked certificates. */
  async revoke(holder: string): Promise<number> {
    const all = (await this.issued()).filter(({ name }) => holderOf(name) === holder);
    if (all.length === 0) {
      const known = (await this.newest()).map(({ name }) => holderOf(name)).join(', ');
      throw new ScriptoriumError('BAD_OPTION', `no certificate was issued to ${holder}; the holders are: ${known}`);
    }
    // Revoke expired certificates too, because they could otherwise be renewed.
    const valid = all.filter(({ isRevoked }) => !isRevoked);
    const lines = valid.map(({ certificate }) => `${certificate.serialNumber} # ${holder}\n`);
    if (/[^\n]$/.test(this.#revoked)) this.#revoked += '\n'; // the file may have been edited by hand
    this.#revoked += lines.join('');
    await replaceFile(join(this.directory, 'revoked'), this.#revoked);
    return valid.length;
  }

  /**
   * Replaces the authority's key with a new one, which signs all further certificates. The old key stays trusted until
   * `dropFormer` is called. Rejects with CHANGE_REFUSED if an earlier replacement has not been finished.
   */
  async replace(clusterId: string): Promise<Authority> {
    if (certificatesIn(this.#bundle).length > 1)
      throw refused('a key replacement is already in progress; finish it with `certificate replace-ca --finish`');
    const { createAuthority } = await import('../../../net/tls/issue.ts');
    const { certificate, key } = await createAuthority(clusterId, AUTHORITY_DAYS);
    // Write `ca.crt` first, with both the new and the old certificate. If a crash comes before the second write,
    // `ca.key` still holds the old key, and `open` finds that key's certificate.
    await replaceFile(join(this.directory, 'ca.crt'), `${certificate.trimEnd()}\n${this.#bundle}`);
    await replaceFile(join(this.directory, 'ca.key'), key);
    return await Authority.open(this.directory);
  }

  /**
   * Finishes a key replacement by removing the old key's certificate from the bundle. Rejects with CHANGE_REFUSED if
   * some holder's newest certificate is still valid and was signed with the old key.
   */
  async dropFormer(): Promise<Authority> {
    const dependent = (await this.newest()).filter((one) => !one.isCurrent && !one.isRevoked && !one.hasEnded);
    if (dependent.length > 0)
      throw refused(
        `the certificates of ${dependent.map(({ name }) => holderOf(name)).join(', ')} ` +
          'are still signed by the former authority; ' +
          'renew them with `certificate renew --all`, or revoke them with `certificate revoke`',
      );
    await replaceFile(join(this.directory, 'ca.crt'), this.#own.toString());
    return await Authority.open(this.directory);
  }
}

const refused = (why: string): ScriptoriumError => new ScriptoriumError('CHANGE_REFUSED', why);

async function certificatesAt(path: string): Promise<readonly X509Certificate[]> {
  try {
    return certificatesIn((await readIfThere(path)) ?? '');
  } catch (cause) {
    throw new ScriptoriumError('BAD_OPTION', `cannot read ${path}: ${(cause as Error).message}`, { cause });
  }
}

/** Returns the text of a file, or null if the file does not exist. */
export async function readIfThere(path: string): Promise<string | null> {
  try {
    return await readFile(path, 'utf8');
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException;
    if (code === 'ENOENT' || code === 'ENOTDIR') return null;
    throw cannotRead(path, cause);
  }
}

export const cannotRead = (path: string, cause: unknown): ScriptoriumError =>
  new ScriptoriumError('BAD_OPTION', `cannot read ${path}: ${(cause as Error).message}`, { cause });

async function appendSynced(path: string, text: string): Promise<void> {
  try {
    const file = await open(path, 'a');
    try {
      await file.appendFile(`${text.trimEnd()}\n`);
      await syncFile(file);
    } finally {
      await file.close();
    }
  } catch (cause) {
    throw cannotMake(path, cause);
  }
}
