/** Decides how the port is protected, and refuses what would let everybody in. */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createSecureContext, type SecureContextOptions } from 'node:tls';
import { isLoopback, type Security } from '../../../hosting.ts';
import { type Logger, ScriptoriumError } from '../../../service.ts';
import { type Followed, follow } from './followed.ts';
import { readTokenFile } from './token-file.ts';
import { Tokens } from './tokens.ts';

export interface ProtectionOptions {
  readonly host: string;
  /** The worker's. */
  readonly security: Security;
  /** Path of the token file. Default: everybody may do everything. */
  readonly tokens?: string | undefined;
  /** Directory with `tls.key` and `tls.crt`. Default: the worker's certificate off loopback, and no TLS on it. */
  readonly certificate?: string | undefined;
  readonly log: Logger;
}

export interface Protection {
  readonly tokens: Followed<Tokens> | null;
  readonly certificate: Followed<SecureContextOptions> | null;
}

const refuse = (message: string): ScriptoriumError => new ScriptoriumError('BAD_OPTION', message);

function check({ host, security: { credentials, insecure }, tokens, certificate }: ProtectionOptions): void {
  const remedy = 'make one with `scriptorium token add`, and give its file as `tokens` (--http-tokens)';
  if (tokens === undefined && credentials !== null)
    throw refuse(`the other ports of this worker ask for certificates, so the HTTP port needs tokens: ${remedy}`);
  if (isLoopback(host) || insecure) return;
  if (tokens === undefined) throw refuse(`the HTTP port listens on ${host} only with tokens: ${remedy}`);
  if (credentials === null && certificate === undefined)
    throw refuse(
      `the HTTP port listens on ${host} only with TLS: give the worker certificates (--tls), ` +
        'or give a directory with tls.key and tls.crt as `certificate` (--http-certificate)',
    );
}

function certificateIn(directory: string, log: Logger): Promise<Followed<SecureContextOptions>> {
  const paths = [join(directory, 'tls.key'), join(directory, 'tls.crt')] as const;
  const read = async (): Promise<SecureContextOptions> => {
    try {
      const settings = { key: await readFile(paths[0]), cert: await readFile(paths[1]) };
      if (!new X509Certificate(settings.cert).checkPrivateKey(createPrivateKey(settings.key)))
        throw new Error('tls.key does not fit tls.crt');
      createSecureContext(settings);
      return settings;
    } catch (cause) {
      const message = `cannot use the certificate in ${directory}: ${(cause as Error).message}`;
      throw new ScriptoriumError('BAD_CERTIFICATE', message, { cause });
    }
  };
  return follow(paths, read, log);
}

function certificateOfWorker({ credentials }: Security): Followed<SecureContextOptions> | null {
  if (credentials === null) return null;
  const followed: Followed<SecureContextOptions> = {
    get value() {
      return credentials.settings;
    },
    problem: null,
    onChange: null,
    close: credentials.onChange(() => followed.onChange?.()),
  };
  return followed;
}

/** Rejects with BAD_OPTION or BAD_CERTIFICATE. The caller closes both parts. */
export async function openProtection(options: ProtectionOptions): Promise<Protection> {
  check(options);
  const { host, security, tokens: path, certificate: directory, log } = options;
  const tokens =
    path === undefined ? null : await follow([path], async () => new Tokens(await readTokenFile(path)), log);
  try {
    if (directory !== undefined) return { tokens, certificate: await certificateIn(directory, log) };
    return { tokens, certificate: isLoopback(host) ? null : certificateOfWorker(security) };
  } catch (error) {
    tokens?.close();
    throw error;
  }
}
