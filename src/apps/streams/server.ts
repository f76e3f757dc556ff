/** The port on which a worker speaks Durable Streams. */

import { type LogService, ScriptoriumError } from '../../service.ts';
import { StreamsHandler } from './handler.ts';
import { HttpPort, type HttpPortOptions } from './http/port.ts';

export type StreamsServerOptions = HttpPortOptions & {
  readonly service: LogService & { readonly requiredServices?: readonly string[] };
};

export type StreamsServer = Pick<HttpPort, 'address' | 'status' | 'metrics' | 'close'>;

/** Rejects with PORT_IN_USE, with BAD_CERTIFICATE, or with BAD_OPTION if it would let everybody in. */
export async function startStreamsServer(options: StreamsServerOptions): Promise<StreamsServer> {
  // Another state machine would take the requests for commands of its own.
  if (options.service.requiredServices?.includes('logs') === false)
    throw new ScriptoriumError(
      'BAD_OPTION',
      'the HTTP port needs a state machine with named logs (scriptorium/logs, or a typed one)',
    );
  return await HttpPort.open(options, new StreamsHandler(options.service));
}
