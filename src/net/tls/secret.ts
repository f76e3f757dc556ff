/**
 * Mutual TLS from one shared secret, without certificate files. The cluster's certificate authority is derived from the
 * secret (`deriveAuthority` in issue.ts), so each process that has the secret issues its own certificate in memory.
 *
 * While the secret is being changed, a process has a new and a previous secret, and trusts both authorities. It shows a
 * certificate from the new authority, together with a cross-certificate in which the previous authority vouches for the
 * new authority. So peers with either secret accept the process, and a change needs only two rounds of restarts: one
 * that adds the new secret, and one that drops the previous secret.
 */
import { readFile } from 'node:fs/promises';
import { isUint8Array } from 'node:util/types';
import { idleClock, systemClock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import type { Security } from '../security.ts';
import type { CertifiedName } from './certified-name.ts';
import { type CertificateFiles, Credentials } from './credentials.ts';
import type { CertificateRequest, CertificateWithKey } from './issue.ts';

/**
 * The minimum length of a secret. A password would be too weak, because anyone who has seen a certificate can test
 * guesses of the secret against it offline.
 */
const MIN_BYTES = 32;
/**
 * The lifetime of a certificate. It is long, because a link is closed when its certificate expires. A short lifetime
 * would protect nothing, because the holder can always issue a new certificate from the secret.
 */
const DAYS = 365;
const RENEW_MILLIS = 24 * 3600 * 1000;
/** How often to check whether a renewal is due. One long timer would fire at the wrong time if the wall clock jumps. */
const CHECK_MILLIS = 60_000;

interface OwnSecurity extends Security {
  readonly credentials: Credentials;
}

/** The secret from before a change: its authority's certificate, and its cross-certificate for the new authority. */
interface Previous {
  readonly authority: string;
  readonly crossCertificate: string;
}

/** Derives the authority of a secret. Rejects with BAD_OPTION, in a message that begins with `subject`. */
async function authorityOf(given: string | Uint8Array, subject: string): Promise<CertificateWithKey> {
  const bad = (why: string) =>
    new ScriptoriumError('BAD_OPTION', `${subject} ${why}; run \`openssl rand -hex 32\` to make a secret`);
  if (typeof given !== 'string' && !isUint8Array(given)) throw bad('is neither a string nor bytes');
  const text = Buffer.from(given).toString('latin1');
  // The length check trims only printable secrets. 32 random bytes may happen to begin or end with white space, and
  // must not be refused as too short.
  const { length } = /^[\s -~]*$/.test(text) ? text.trim() : text;
  if (length < MIN_BYTES) throw bad(`has ${length} bytes, but must have at least ${MIN_BYTES}`);
  const { deriveAuthority } = await import('./issue.ts');
  return await deriveAuthority(Buffer.from(text.trim(), 'latin1'));
}

async function authorityIn(path: string, flag: string): Promise<CertificateWithKey> {
  const bytes = await readFile(path).catch((cause: Error) => {
    throw new ScriptoriumError('BAD_OPTION', `${flag}: cannot read ${path}: ${cause.message}`, { cause });
  });
  return await authorityOf(bytes, `${flag}: ${path}`);
}

export class Secret {
  readonly #authority: CertificateWithKey;
  readonly #previous: Previous | null;
  /** For each certificate that is renewed daily, the function that cancels its timer. Null after `close`. */
  #renewals: Map<Credentials, () => void> | null = new Map();

  private constructor(authority: CertificateWithKey, previous: Previous | null) {
    this.#authority = authority;
    this.#previous = previous;
  }

  /**
   * Creates a secret from text or bytes. Surrounding white space is ignored, so a file's final newline does not matter.
   * Rejects with BAD_OPTION if a secret is too short.
   * @param previous The secret that is being replaced, if any. It is ignored if it equals `given`.
   */
  static async from(given: string | Uint8Array, previous?: string | Uint8Array): Promise<Secret> {
    return await Secret.#of(
      await authorityOf(given, 'secret: it'),
      previous === undefined ? null : await authorityOf(previous, 'previousSecret: it'),
    );
  }

  /** Like `from`, with the secrets in files. */
  static async read(path: string, previousPath?: string): Promise<Secret> {
    return await Secret.#of(
      await authorityIn(path, '--secret-file'),
      previousPath === undefined ? null : await authorityIn(previousPath, '--previous-secret-file'),
    );
  }

  static async #of(authority: CertificateWithKey, previous: CertificateWithKey | null): Promise<Secret> {
    if (previous === null || previous.key === authority.key) return new Secret(authority, null);
    const { crossCertify } = await import('./issue.ts');
    const crossCertificate = await crossCertify(previous, authority);
    return new Secret(authority, { authority: previous.certificate, crossCertificate });
  }

  /** Stops renewing all certificates. */
  close(): void {
    for (const cancel of this.#renewals?.values() ?? []) cancel();
    this.#renewals = null;
  }

  async issue(request: CertificateRequest): Promise<CertificateFiles> {
    const { issueCertificate } = await import('./issue.ts');
    const { certificate, key } = await issueCertificate(this.#authority, request);
    const { authority = '', crossCertificate = '' } = this.#previous ?? {};
    return { key, certificates: certificate + crossCertificate, bundle: this.#authority.certificate + authority };
  }

  async renew(credentials: Credentials, name: CertifiedName, hosts: readonly string[]): Promise<void> {
    credentials.replace(await this.issue({ name, hosts, days: DAYS }));
  }

  /** Issues a certificate for `name` that is kept only in memory, and is renewed every day until `close`. */
  async securityOf(name: CertifiedName, hosts: readonly string[], log: Logger): Promise<OwnSecurity> {
    let issuedMillis = systemClock.wallMillis();
    const credentials = Credentials.inMemory(await this.issue({ name, hosts, days: DAYS }), log);
    const check = async (): Promise<void> => {
      const now = systemClock.wallMillis();
      try {
        if (now >= issuedMillis && now < issuedMillis + RENEW_MILLIS) return;
        await this.renew(credentials, credentials.name, hosts);
        issuedMillis = now;
      } catch (error) {
        log.warn({ error: String(error) }, 'the certificate of this server could not be renewed');
      } finally {
        later();
      }
    };
    const later = () => this.#renewals?.set(credentials, idleClock.setTimer(CHECK_MILLIS, check));
    later();
    return { credentials, insecure: false };
  }
}
