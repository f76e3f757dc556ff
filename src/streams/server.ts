/** The port on which a worker speaks Durable Streams. */
import type { LogService } from '../client/log-service.ts';
import { StreamsHandler } from './handler.ts';
import { HttpPort, type HttpPortOptions } from './http/port.ts';

export type StreamsServerOptions = HttpPortOptions & { readonly service: LogService };

export type StreamsServer = Pick<HttpPort, 'address' | 'status' | 'close'>;

/** Rejects with PORT_IN_USE, with BAD_CERTIFICATE, or with BAD_OPTION if it would let everybody in. */
export function startStreamsServer(options: StreamsServerOptions): Promise<StreamsServer> {
  return HttpPort.open(options, new StreamsHandler(options.service));
}
