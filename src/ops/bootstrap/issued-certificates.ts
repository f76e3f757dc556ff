/**
 * The certificates of a node that got them from an authority, and so cannot make any. With a secret, a node issues a
 * certificate for each purpose. Here it has only one for each of its servers, and uses those for every purpose.
 *
 * The directory is either the `tls` directory of a single server, or has one such directory for each role, named
 * `scribe` and `worker`, as `scriptorium certificate node` makes them.
 */
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { ScriptoriumError } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import type { CertifiedName, CertifiedRole } from '../../net/tls/certified-name.ts';
import { Credentials } from '../../net/tls/credentials.ts';
import { keepOwnCertificate } from '../operator/pki/own-certificate.ts';

type ServerRole = 'scribe' | 'worker';

export class IssuedCertificates {
  readonly #byRole = new Map<CertifiedRole, Credentials>();
  readonly #stops: (() => void)[] = [];

  /** Loads the certificate of each role in `roles`. Rejects with BAD_CERTIFICATE, and then leaves nothing open. */
  static async open(directory: string, roles: readonly ServerRole[], log: Logger): Promise<IssuedCertificates> {
    const certificates = new IssuedCertificates();
    try {
      for (const role of roles) await certificates.#load(directory, role, log);
      return certificates;
    } catch (error) {
      certificates.close();
      throw error;
    }
  }

  async #load(root: string, role: ServerRole, log: Logger): Promise<void> {
    const directory = existsSync(join(root, role)) ? join(root, role) : root;
    // `scriptorium certificate` writes `NAME/tls` beside `ca`. A server that runs there renews its own certificate.
    this.#stops.push(await keepOwnCertificate({ directory, authority: resolve(root, '..', '..', 'ca'), log }));
    const credentials = await Credentials.open(directory, log);
    this.#stops.push(() => credentials.close());
    this.#byRole.set(role, credentials);
    if (credentials.name.role === role) return;
    throw new ScriptoriumError(
      'BAD_CERTIFICATE',
      `${root} has no certificate for a ${role}; make one with \`scriptorium certificate ${role} NAME\`, or one for ` +
        'each server of a node with `scriptorium certificate node NAME`',
    );
  }

  /** Returns the identity in the certificate of the server with this role, or undefined if the node has none. */
  nameOf(role: ServerRole): CertifiedName | undefined {
    return this.#byRole.get(role)?.name;
  }

  /** Returns the certificate of `role`, or else the one that allows the most: a worker's before a scribe's. */
  credentialsFor(role: CertifiedRole): Credentials {
    return (this.#byRole.get(role) ?? this.#byRole.get('worker') ?? this.#byRole.get('scribe'))!;
  }

  /** Stops reloading and renewing the files. */
  close(): void {
    for (const stop of this.#stops.splice(0)) stop();
  }
}
