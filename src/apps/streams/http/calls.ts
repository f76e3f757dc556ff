/**
 * Tracks the open HTTP requests ("calls", see call.ts) of one handler, whether they arrive at the worker's own port or
 * through an application's server. It limits how many readers may wait for new records, drops slow clients, collects
 * statistics, and shuts down gracefully.
 */

import type { AlarmKind, Alarms } from '../../../base/alarms/alarms.ts';
import { FULL_PORT } from '../../../base/alarms/kinds.ts';
import { counter, gauge, type ServiceMetric } from '../../../net/status/services.ts';
import { type Admitted, busy, Refusal } from './admission.ts';
import { Call, type CallHost } from './call.ts';
import type { Exchange, Handler } from './exchange.ts';
import type { HttpLimits } from './limits.ts';
import type { RequestHead, Responder } from './listener.ts';

export const FAILED_REQUEST: AlarmKind = {
  code: 'failed-request',
  severity: 'warning',
  costs: 'the client received status 500, or its response was cut off',
  remedy: 'fix your server if the error comes from it, or else report a bug',
};

/** How long an alarm about a single request stays raised. */
export const SHOWN_MILLIS = 60_000;

const TOO_MANY_READERS = busy('too many readers are waiting on this server');

const isLive = ({ method, query }: RequestHead): boolean => method === 'GET' && new URLSearchParams(query).has('live');

export class Calls implements CallHost {
  readonly via: Exchange['via'];
  readonly limits: HttpLimits;
  readonly handler: Handler;
  isStopping = false;
  bufferedBytes = 0;
  readonly #alarms: Pick<Alarms, 'raise'>;
  /** All open calls, oldest first. */
  readonly #calls = new Set<Call>();
  /** The open calls that are live reads: long polls and server-sent events. */
  readonly #waiting = new Set<Call>();
  readonly #responses: Record<number, number> = {};
  #dropped = 0;
  #onIdle: (() => void) | null = null;

  constructor(via: Exchange['via'], limits: HttpLimits, handler: Handler, alarms: Pick<Alarms, 'raise'>) {
    this.via = via;
    this.limits = limits;
    this.handler = handler;
    this.#alarms = alarms;
  }

  [Symbol.iterator](): Iterator<Call> {
    return this.#calls.values();
  }

  status(): CallsStatus {
    return {
      requests: this.#calls.size,
      waitingReaders: this.#waiting.size,
      bufferedBytes: this.bufferedBytes,
      unsentBytes: this.#unsentBytes(),
      slowClients: this.#dropped,
      responses: { ...this.#responses },
    };
  }

  /**
   * Creates the call for a new request. Nothing is sent through `responder` before this method returns, even if the
   * request is refused.
   */
  begin(head: RequestHead, admission: Admitted | Refusal, responder: Responder): Call {
    let verdict = admission;
    const waits = !(verdict instanceof Refusal) && isLive(head);
    if (waits && this.#waiting.size >= this.limits.connections * this.limits.waitingShare) {
      verdict = TOO_MANY_READERS;
      this.reportFull('waiting readers');
    }
    const call = new Call(head, verdict, responder, this);
    this.#calls.add(call);
    if (waits && call.isAdmitted) this.#waiting.add(call);
    return call;
  }

  answered(status: number): void {
    this.#responses[status] = (this.#responses[status] ?? 0) + 1;
  }

  failed(cause: string): void {
    this.#alarms.raise(FAILED_REQUEST, 'an HTTP request failed', { cause, forMillis: SHOWN_MILLIS });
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

  reportFull(key: string): void {
    this.#alarms.raise(FULL_PORT, `the HTTP port has no room for more ${key}`, { key, forMillis: SHOWN_MILLIS });
  }

  /**
   * Times out the calls that have waited `slowMillis` for their clients. Must be called every `tickMillis`.
   *
   * The timeout is shorter while the unsent responses of all calls together exceed `limits.unsentBytes`. To free that
   * memory, a call with unsent bytes then times out after it has waited only `tickMillis`.
   */
  dropSlow(): void {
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

  /** Closes the handler, and waits for the open calls to end. Calls that remain after `stopMillis` are aborted. */
  async close(): Promise<void> {
    this.isStopping = true;
    this.handler.close();
    const late = setTimeout(() => {
      for (const call of this.#calls) call.abort();
    }, this.limits.stopMillis);
    if (this.#calls.size > 0) await new Promise<void>((resolve) => (this.#onIdle = resolve));
    clearTimeout(late);
  }
}

export interface CallsStatus {
  /** Requests whose responses are not complete. */
  readonly requests: number;
  /** How many of the open requests are long polls or server-sent event streams. */
  readonly waitingReaders: number;
  /** Bytes in the bodies of requests that are not answered yet. */
  readonly bufferedBytes: number;
  /** Bytes of responses that are buffered because their clients have not read them yet. */
  readonly unsentBytes: number;
  /** Requests that were ended because their clients were too slow, since the start. */
  readonly slowClients: number;
  /** Responses since the start, by status code. */
  readonly responses: Readonly<Record<number, number>>;
}

export function callMetrics(status: CallsStatus): readonly ServiceMetric[] {
  const responses = Object.entries(status.responses).map(([code, value]) => ({ labels: { code }, value }));
  return [
    gauge('scriptorium_http_waiting_readers', 'Open long polls and streams of events.', status.waitingReaders),
    gauge('scriptorium_http_buffered_bytes', 'Bodies of requests that are not answered yet.', status.bufferedBytes),
    gauge('scriptorium_http_unsent_bytes', 'Responses that wait for their clients.', status.unsentBytes),
    counter('scriptorium_http_responses_total', 'Responses, by status code.', responses),
    counter('scriptorium_http_slow_clients_total', 'Requests that were ended for a slow client.', status.slowClients),
  ];
}
