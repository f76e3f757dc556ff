/** The shared secret of a cluster. Its holder is the certificate authority, so each server certifies itself. */
import { readFile } from 'node:fs/promises';
import { idleClock, systemClock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import type { Security } from '../../net/security.ts';
import type { CertifiedName } from '../../net/tls/certified-name.ts';
import { type CertificateFiles, Credentials } from '../../net/tls/credentials.ts';
import {
  type CertificateRequest,
  type CertificateWithKey,
  deriveAuthority,
  issueCertificate,
} from '../../net/tls/issue.ts';

/** Whoever has seen a certificate can try out secrets at leisure, so a password will not do. */
const MIN_BYTES = 32;
/** A link is closed when the certificate that opened it ends. A short life protects nothing: the holder has the secret. */
const DAYS = 365;
const RENEW_MILLIS = 24 * 3600 * 1000;
/** Timers do not follow the wall clock, which may jump. */
const CHECK_MILLIS = 60_000;

export interface OwnSecurity extends Security {
  readonly credentials: Credentials;
}

export class Secret {
  readonly #authority: CertificateWithKey;

  private constructor(authority: CertificateWithKey) {
    this.#authority = authority;
  }

  /** White space around the secret does not count. Rejects with BAD_OPTION. */
  static async read(path: string): Promise<Secret> {
    const text = await readFile(path, 'latin1').catch((cause: Error) => {
      throw new ScriptoriumError('BAD_OPTION', `--secret-file: cannot read ${path}: ${cause.message}`, { cause });
    });
    const secret = Buffer.from(text.trim(), 'latin1');
    if (secret.length < MIN_BYTES)
      throw new ScriptoriumError(
        'BAD_OPTION',
        `--secret-file: ${path} has ${secret.length} bytes, and ${MIN_BYTES} are needed; \`openssl rand -hex 32\` makes a secret`,
      );
    return new Secret(await deriveAuthority(secret));
  }

  async issue(request: CertificateRequest): Promise<CertificateFiles> {
    const { certificate, key } = await issueCertificate(this.#authority, request);
    return { key, certificates: certificate, bundle: this.#authority.certificate };
  }

  /** A certificate that stays in memory, and is renewed every day for as long as this process runs. */
  async securityOf(name: CertifiedName, hosts: readonly string[], log: Logger): Promise<OwnSecurity> {
    const issue = () => this.issue({ name, hosts, days: DAYS });
    let issuedMillis = systemClock.wallMillis();
    const credentials = Credentials.inMemory(await issue(), log);
    const check = async (): Promise<void> => {
      const now = systemClock.wallMillis();
      try {
        if (now >= issuedMillis && now < issuedMillis + RENEW_MILLIS) return;
        credentials.replace(await issue());
        issuedMillis = now;
      } catch (error) {
        log.warn({ error: String(error) }, 'the certificate of this server could not be renewed');
      } finally {
        idleClock.setTimer(CHECK_MILLIS, check);
      }
    };
    idleClock.setTimer(CHECK_MILLIS, check);
    return { credentials, insecure: false };
  }
}
