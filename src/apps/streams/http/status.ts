/** What a worker's HTTP port reports. */
import { counter, gauge, type ServiceMetric } from '../../../service.ts';

/** It is `http` in the `/status` of the worker's admin port. */
export interface HttpStatus {
  readonly address: string;
  readonly library: 'uws' | 'node';
  readonly hasTls: boolean;
  readonly hasTokens: boolean;
  /** Why the token file or the certificate cannot be read again, so that the former one is still in use. */
  readonly problem: string | null;
  readonly connections: number;
  readonly maxConnections: number;
  /** Requests whose responses are not complete. */
  readonly requests: number;
  /** Those of them that are long polls or streams of events. */
  readonly waitingReaders: number;
  /** Bytes of bodies that are not answered yet. */
  readonly bufferedBytes: number;
  /** Bytes of responses that wait for their clients. */
  readonly unsentBytes: number;
  /** Requests that were ended because their clients were too slow, since the start. */
  readonly slowClients: number;
  /** Responses since the start, by status code. */
  readonly responses: Readonly<Record<number, number>>;
}

export function httpMetrics(status: HttpStatus): readonly ServiceMetric[] {
  const responses = Object.entries(status.responses).map(([code, value]) => ({ labels: { code }, value }));
  return [
    gauge('scriptorium_http_connections', 'Open connections to the HTTP port.', status.connections),
    gauge('scriptorium_http_max_connections', 'Connections that the HTTP port takes at most.', status.maxConnections),
    gauge('scriptorium_http_waiting_readers', 'Open long polls and streams of events.', status.waitingReaders),
    gauge('scriptorium_http_buffered_bytes', 'Bodies of requests that are not answered yet.', status.bufferedBytes),
    gauge('scriptorium_http_unsent_bytes', 'Responses that wait for their clients.', status.unsentBytes),
    gauge(
      'scriptorium_http_stale_files',
      '1 if the token file or the certificate cannot be read again, else 0.',
      status.problem === null ? 0 : 1,
    ),
    counter('scriptorium_http_responses_total', 'Responses, by status code.', responses),
    counter('scriptorium_http_slow_clients_total', 'Requests that were ended for a slow client.', status.slowClients),
  ];
}
