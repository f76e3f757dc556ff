/** An HTTP port for a handler: chooses the library, admits requests, drops slow clients, and stops in order. */

import { addressOf, chooseUws, descriptorBudget, isLoopback, type TransportChoice } from '../../../hosting.ts';
import { type Logger, ScriptoriumError, type ServiceMetric } from '../../../service.ts';
import { admit, busy, Refusal, type Rules } from './admission.ts';
import { Call, type CallHost } from './call.ts';
import type { Handler } from './exchange.ts';
import { HTTP_LIMITS, type HttpLimits } from './limits.ts';
import type { HttpListener, ListenerOptions, RequestHead, Responder } from './listener.ts';
import { listenWithNode } from './node-http.ts';
import { openProtection, type Protection, type ProtectionOptions } from './protection.ts';
import { type HttpStatus, httpMetrics } from './status.ts';
import { listenWithUws } from './uws-http.ts';

export interface HttpPortOptions extends ProtectionOptions {
  /** Port to listen on; 0 picks a free one. */
  readonly port: number;
  /** `ws` stands for `node:http`. Default `auto`. */
  readonly transport?: TransportChoice | undefined;
  readonly limits?: Partial<HttpLimits>;
}

const TOO_MANY_READERS = busy('too many readers wait here');

const isLive = ({ method, query }: RequestHead): boolean => method === 'GET' && new URLSearchParams(query).has('live');

export class HttpPort implements CallHost {
  readonly scheme: 'http' | 'https';
  readonly limits: HttpLimits;
  readonly handler: Handler;
  readonly log: Logger;
  isStopping = false;
  bufferedBytes = 0;
  readonly #host: string;
  readonly #protection: Protection;
  readonly #rules: Rules;
  /** The oldest first. */
  readonly #calls = new Set<Call>();
  readonly #waiting = new Set<Call>();
  readonly #responses: Record<number, number> = {};
  #dropped = 0;
  #listener!: HttpListener;
  #ticker: NodeJS.Timeout | undefined;
  #onIdle: (() => void) | null = null;
  #closed: Promise<void> | null = null;

  private constructor({ host, log, limits }: HttpPortOptions, protection: Protection, handler: Handler) {
    const wanted = { ...HTTP_LIMITS, ...limits };
    this.limits = { ...wanted, connections: descriptorBudget('protocol', wanted.connections) };
    this.scheme = protection.certificate === null ? 'http' : 'https';
    this.handler = handler;
    this.log = log;
    this.#host = host;
    this.#protection = protection;
    this.#rules = { limits: this.limits, isLoopback: isLoopback(host), tokens: protection.tokens };
    if (protection.tokens !== null) protection.tokens.onChange = () => this.#dropRevoked();
  }

  /** Closes the handler when it closes, or fails to open. Rejects with PORT_IN_USE, BAD_OPTION or BAD_CERTIFICATE. */
  static async open(options: HttpPortOptions, handler: Handler): Promise<HttpPort> {
    let protection: Protection | undefined;
    try {
      protection = await openProtection(options);
      const port = new HttpPort(options, protection, handler);
      await port.#listen(options);
      return port;
    } catch (error) {
      handler.close();
      protection?.tokens?.close();
      protection?.certificate?.close();
      throw error;
    }
  }

  async #listen({ host, port, transport = 'auto' }: HttpPortOptions): Promise<void> {
    const { certificate } = this.#protection;
    if (certificate !== null && transport === 'uws')
      throw new ScriptoriumError('BAD_OPTION', 'transport uws: an HTTP port with TLS is served by node:http; use auto');
    const uws = certificate === null ? await chooseUws(transport) : null;
    const options: ListenerOptions = {
      host,
      port,
      limits: this.limits,
      requested: (head, responder) => this.#requested(head, responder),
    };
    this.#listener = await (uws === null ? listenWithNode(options, certificate) : listenWithUws(uws, options));
    this.#ticker = setInterval(() => this.#dropSlow(), this.limits.tickMillis).unref();
  }

  /** `host:port` at which it listens. */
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
      problem: tokens?.problem ?? certificate?.problem ?? null,
      connections: this.#listener.connections,
      maxConnections: this.limits.connections,
      requests: this.#calls.size,
      waitingReaders: this.#waiting.size,
      bufferedBytes: this.bufferedBytes,
      unsentBytes: this.#unsentBytes(),
      slowClients: this.#dropped,
      responses: { ...this.#responses },
    };
  }

  #requested(head: RequestHead, responder: Responder): Call {
    let verdict = admit(head, this.#rules);
    const waits = !(verdict instanceof Refusal) && isLive(head);
    if (waits && this.#waiting.size >= this.limits.connections * this.limits.waitingShare) verdict = TOO_MANY_READERS;
    const call = new Call(head, verdict, responder, this);
    this.#calls.add(call);
    if (waits && call.isAdmitted) this.#waiting.add(call);
    return call;
  }

  answered(status: number): void {
    this.#responses[status] = (this.#responses[status] ?? 0) + 1;
  }

  ended(call: Call): void {
    this.#calls.delete(call);
    this.#waiting.delete(call);
    if (this.#calls.size === 0) this.#onIdle?.();
  }

  #unsentBytes(): number {
    let bytes = 0;
    for (const call of this.#calls) bytes += call.unsentBytes;
    return bytes;
  }

  #dropSlow(): void {
    const { slowMillis, tickMillis, unsentBytes } = this.limits;
    let excess = this.#unsentBytes() - unsentBytes;
    for (const call of this.#calls) {
      if (!call.waitsForClient) continue;
      const waitedMillis = call.slowTicks * tickMillis;
      call.slowTicks += 1;
      if (waitedMillis < slowMillis && !(excess > 0 && waitedMillis > 0 && call.unsentBytes > 0)) continue;
      excess -= call.unsentBytes;
      this.#dropped += 1;
      call.timeOut();
    }
  }

  /** A stream of events would otherwise outlive its token. */
  #dropRevoked(): void {
    const tokens = this.#protection.tokens!.value;
    for (const call of this.#calls) if (call.token !== null && !tokens.has(call.token)) call.abort();
  }

  /** Answers what is in flight, for at most 5 s. The port is free when this resolves. */
  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  async #close(): Promise<void> {
    this.isStopping = true;
    this.#listener.stopListening();
    this.handler.close();
    const late = setTimeout(() => {
      for (const call of this.#calls) call.abort();
    }, this.limits.stopMillis);
    if (this.#calls.size > 0) await new Promise<void>((resolve) => (this.#onIdle = resolve));
    clearTimeout(late);
    clearInterval(this.#ticker);
    this.#protection.tokens?.close();
    this.#protection.certificate?.close();
    await this.#listener.close();
  }
}
