/**
 * A worker's HTTP port. It does everything that is independent of the protocol on top: TLS, tokens, resource limits and
 * graceful shutdown. A `Handler` (exchange.ts) answers the requests.
 *
 * A request passes through this folder in these steps:
 * 1. An HTTP library parses it (node-http.ts or uws-http.ts, behind listener.ts).
 * 2. admission.ts checks its headers and its token (token-file.ts).
 * 3. A `Call` (call.ts) buffers its body and passes it to the handler.
 *
 * calls.ts enforces the limits (limits.ts) across all open requests.
 */

import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createSecureContext, type SecureContextOptions } from 'node:tls';
import type { AlarmKind, Alarms } from '../../../base/alarms/alarms.ts';
import { UNUSABLE_FILE } from '../../../base/alarms/kinds.ts';
import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { throwIfShortage } from '../../../base/shortage.ts';
import { addressOf, isLoopback } from '../../../net/address.ts';
import { descriptorBudget } from '../../../net/descriptor-budget.ts';
import { requireUws, type TransportChoice } from '../../../net/links/transport/select.ts';
import type { Security } from '../../../net/security.ts';
import { gauge, type ServiceMetric } from '../../../net/status/services.ts';
import { admit, type Rules } from './admission.ts';
import { Calls, type CallsStatus, callMetrics } from './calls.ts';
import type { Handler } from './exchange.ts';
import { type Followed, follow, type Reporting } from './followed.ts';
import { HTTP_LIMITS, type HttpLimits } from './limits.ts';
import type { HttpListener, ListenerOptions } from './listener.ts';
import { listenWithNode } from './node-http.ts';
import { readTokenFile, Tokens } from './token-file.ts';
import { listenWithUws } from './uws-http.ts';

export interface HttpPortOptions extends ProtectionOptions {
  /** Port to listen on; 0 picks a free one. */
  readonly port: number;
  /**
   * `uws` selects uWebSockets.js, and every other value selects `node:http`. uWebSockets.js is never chosen
   * automatically, because it refuses HTTP/1.0, which nginx uses by default when it acts as a proxy.
   */
  readonly transport?: TransportChoice | undefined;
  readonly limits?: Partial<HttpLimits>;
}

export const ENDING_HTTP_CERTIFICATE: AlarmKind = {
  code: 'ending-http-certificate',
  severity: 'warning',
  costs: 'once the certificate has expired, HTTP clients cannot connect',
  remedy: 'put a new certificate into the directory of --http-certificate',
};

/**
 * `ENDING_HTTP_CERTIFICATE` is raised when only this fraction of a certificate's lifetime is left. Issuers usually
 * renew a certificate before that point, so a normal renewal causes no alarm.
 */
const ENDING_SHARE = 1 / 10;

export class HttpPort {
  readonly limits: HttpLimits;
  readonly #alarms: Alarms;
  /** Aborted when the port closes, which clears the alarms that the port has raised. */
  readonly #ending: AbortController;
  readonly #host: string;
  readonly #protection: Protection;
  readonly #rules: Rules;
  readonly #calls: Calls;
  #listener!: HttpListener;
  #ticker: NodeJS.Timeout | undefined;
  #closed: Promise<void> | null = null;

  private constructor(
    { host, alarms, limits }: HttpPortOptions,
    protection: Protection,
    handler: Handler,
    ending: AbortController,
  ) {
    const wanted = { ...HTTP_LIMITS, ...limits };
    this.limits = { ...wanted, connections: descriptorBudget('protocol', wanted.connections) };
    this.#calls = new Calls(protection.certificate === null ? 'http' : 'https', this.limits, handler, alarms);
    this.#alarms = alarms;
    this.#ending = ending;
    this.#host = host;
    this.#protection = protection;
    this.#rules = { limits: this.limits, isLoopback: isLoopback(host), tokens: protection.tokens };
    if (protection.tokens !== null) protection.tokens.onChange = () => this.#dropRevoked();
  }

  /**
   * Opens the port. The handler is closed when the port closes or fails to open. Rejects with PORT_IN_USE, BAD_OPTION
   * or BAD_CERTIFICATE.
   */
  static async open(given: HttpPortOptions, handler: Handler): Promise<HttpPort> {
    const ending = new AbortController();
    const options = { ...given, alarms: given.alarms.until(ending.signal) };
    let protection: Protection | undefined;
    try {
      protection = await openProtection(options);
      const port = new HttpPort(options, protection, handler, ending);
      await port.#listen(options);
      return port;
    } catch (error) {
      handler.close();
      protection?.tokens?.close();
      protection?.certificate?.close();
      throw error;
    }
  }

  async #listen({ host, port, transport }: HttpPortOptions): Promise<void> {
    const { certificate } = this.#protection;
    if (certificate !== null && transport === 'uws')
      throw new ScriptoriumError('BAD_OPTION', 'the transport uws cannot serve an HTTP port with TLS; use auto');
    const uws = transport === 'uws' ? await requireUws() : null;
    const options: ListenerOptions = {
      host,
      port,
      limits: this.limits,
      requested: (head, responder) => this.#calls.begin(head, admit(head, this.#rules), responder),
    };
    this.#listener = await (uws === null ? listenWithNode(options, certificate) : listenWithUws(uws, options));
    this.#ticker = setInterval(() => this.#tick(), this.limits.tickMillis).unref();
  }

  /** The `host:port` on which the port listens. */
  get address(): string {
    return addressOf(this.#host, this.#listener.port);
  }

  metrics(): readonly ServiceMetric[] {
    return httpMetrics(this.status());
  }

  status(): HttpStatus {
    const { tokens, certificate } = this.#protection;
    return {
      address: this.address,
      library: this.#listener.library,
      hasTls: certificate !== null,
      hasTokens: tokens !== null,
      problem: this.#alarms.list(UNUSABLE_FILE)[0]?.detail ?? null,
      connections: this.#listener.connections,
      maxConnections: this.limits.connections,
      ...this.#calls.status(),
    };
  }

  #tick(): void {
    this.#calls.dropSlow();
    if (this.#listener.connections >= this.limits.connections) this.#calls.reportFull('connections');
    const ending = this.#protection.certificate?.value.ending;
    if (ending === undefined) return;
    if (systemClock.wallMillis() < ending.fromMillis) this.#alarms.clear(ENDING_HTTP_CERTIFICATE, this.address);
    else
      this.#alarms.raise(ENDING_HTTP_CERTIFICATE, `the certificate of the HTTP port expires on ${ending.date}`, {
        key: this.address,
      });
  }

  /** Aborts the open requests whose token was removed or changed. An event stream would otherwise outlive its token. */
  #dropRevoked(): void {
    const tokens = this.#protection.tokens!.value;
    for (const call of this.#calls) if (call.token !== null && !tokens.has(call.token)) call.abort();
  }

  /** Stops listening, and gives the requests in flight up to 5 s to finish. The port is free when this resolves. */
  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  async #close(): Promise<void> {
    this.#ending.abort();
    this.#listener.stopListening();
    await this.#calls.close();
    clearInterval(this.#ticker);
    this.#protection.tokens?.close();
    this.#protection.certificate?.close();
    await this.#listener.close();
  }
}

interface ProtectionOptions extends Reporting {
  readonly host: string;
  /** The security settings of the worker. */
  readonly security: Security;
  /** Path of the token file. Without it, every client has full access. */
  readonly tokens?: string | undefined;
  /**
   * Directory with `tls.key` and `tls.crt`. Without it, a port on a loopback address has no TLS, and a port on any
   * other address uses the worker's certificate.
   */
  readonly certificate?: string | undefined;
}

interface Certificate extends SecureContextOptions {
  /**
   * The expiry date, and the time from which to raise an alarm about it. Absent for the worker's own certificate, which
   * the worker checks itself.
   */
  readonly ending?: { readonly date: string; readonly fromMillis: number };
}

interface Protection {
  readonly tokens: Followed<Tokens> | null;
  readonly certificate: Followed<Certificate> | null;
}

const refuse = (message: string): ScriptoriumError => new ScriptoriumError('BAD_OPTION', message);

/** Throws BAD_OPTION if the options would leave the port without the tokens or the TLS that it needs. */
function check({ host, security: { credentials, insecure }, tokens, certificate }: ProtectionOptions): void {
  const remedy = 'create a token with `scriptorium token add`, and pass the token file as `tokens` (--http-tokens)';
  if (tokens === undefined && credentials !== null)
    throw refuse(`the other ports of this worker require certificates, so the HTTP port must have tokens: ${remedy}`);
  if (isLoopback(host) || insecure) return;
  if (tokens === undefined) throw refuse(`the HTTP port must have tokens to listen on ${host}: ${remedy}`);
  if (credentials === null && certificate === undefined)
    throw refuse(
      `the HTTP port must have TLS to listen on ${host}: give the worker certificates (--tls), ` +
        'or give a directory with tls.key and tls.crt as `certificate` (--http-certificate)',
    );
}

function certificateIn(directory: string, reporting: Reporting): Promise<Followed<Certificate>> {
  const paths = [join(directory, 'tls.key'), join(directory, 'tls.crt')] as const;
  const read = async (): Promise<Certificate> => {
    try {
      const settings = { key: await readFile(paths[0]), cert: await readFile(paths[1]) };
      const certificate = new X509Certificate(settings.cert);
      if (!certificate.checkPrivateKey(createPrivateKey(settings.key))) throw new Error('tls.key does not fit tls.crt');
      createSecureContext(settings);
      const start = Date.parse(certificate.validFrom);
      const end = Date.parse(certificate.validTo);
      return { ...settings, ending: { date: certificate.validTo, fromMillis: end - ENDING_SHARE * (end - start) } };
    } catch (cause) {
      throwIfShortage(`the certificate in ${directory} cannot be read`, cause);
      const message = `cannot use the certificate in ${directory}: ${(cause as Error).message}`;
      throw new ScriptoriumError('BAD_CERTIFICATE', message, { cause });
    }
  };
  return follow('certificate', paths, read, reporting);
}

function certificateOfWorker({ credentials }: Security): Followed<SecureContextOptions> | null {
  if (credentials === null) return null;
  const followed: Followed<SecureContextOptions> = {
    get value() {
      return credentials.settings;
    },
    onChange: null,
    close: credentials.onChange(() => followed.onChange?.()),
  };
  return followed;
}

/**
 * Checks the security options, and loads the tokens and the certificate. Both are reloaded whenever their files change.
 * The caller must close both to stop the reloading. Rejects with BAD_OPTION or BAD_CERTIFICATE.
 */
async function openProtection(options: ProtectionOptions): Promise<Protection> {
  check(options);
  const { host, security, tokens: path, certificate: directory } = options;
  const tokens =
    path === undefined
      ? null
      : await follow('token file', [path], async () => new Tokens(await readTokenFile(path)), options);
  try {
    if (directory !== undefined) return { tokens, certificate: await certificateIn(directory, options) };
    return { tokens, certificate: isLoopback(host) ? null : certificateOfWorker(security) };
  } catch (error) {
    tokens?.close();
    throw error;
  }
}

/** The port's status. The worker's admin port shows it as the field `http` of `/status`. */
export interface HttpStatus extends CallsStatus {
  readonly address: string;
  readonly library: 'uws' | 'node';
  readonly hasTls: boolean;
  readonly hasTokens: boolean;
  /**
   * Why a changed token file or certificate could not be loaded. The previous version then stays in use. Null if no
   * reload has failed.
   */
  readonly problem: string | null;
  readonly connections: number;
  readonly maxConnections: number;
}

export function httpMetrics(status: HttpStatus): readonly ServiceMetric[] {
  return [
    gauge('scriptorium_http_connections', 'Open connections to the HTTP port.', status.connections),
    gauge('scriptorium_http_max_connections', 'Connections that the HTTP port takes at most.', status.maxConnections),
    gauge(
      'scriptorium_http_stale_files',
      '1 if the token file or the certificate cannot be read again, else 0.',
      status.problem === null ? 0 : 1,
    ),
    ...callMetrics(status),
  ];
}
