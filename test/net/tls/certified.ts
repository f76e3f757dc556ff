/** Issues certificates for tests, each into a temporary directory. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { CertifiedName } from '../../../src/net/tls/certified-name.ts';
import { type CertificateWithKey, createAuthority, issueCertificate } from '../../../src/net/tls/issue.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';

const CLUSTER = 'c1'.repeat(16);

export const newAuthority = (): Promise<CertificateWithKey> => createAuthority(CLUSTER, 30);

/** Makes a directory with a new certificate. */
export async function certified(
  authority: CertificateWithKey,
  name: Partial<CertifiedName>,
  bundle: readonly CertificateWithKey[] = [authority],
): Promise<string> {
  const directory = temporaryDirectory();
  await writeCertificate(directory, authority, name, bundle);
  return directory;
}

export async function writeCertificate(
  directory: string,
  authority: CertificateWithKey,
  name: Partial<CertifiedName>,
  bundle: readonly CertificateWithKey[] = [authority],
): Promise<void> {
  const full = { clusterId: CLUSTER, role: 'client', id: 'app', ...name } as const;
  const { certificate, key } = await issueCertificate(authority, { name: full, hosts: ['localhost'], days: 30 });
  writeFileSync(join(directory, 'tls.key'), key, { mode: 0o600 });
  writeFileSync(join(directory, 'tls.crt'), certificate);
  writeFileSync(join(directory, 'ca.crt'), bundle.map((one) => one.certificate).join(''));
}
