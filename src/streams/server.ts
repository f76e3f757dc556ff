/** The port on which a worker speaks Durable Streams. */
import { addressOf } from '../net/address.ts';
import { checkHost } from '../net/listen.ts';
import { LOOPBACK_ONLY, type Security } from '../net/security.ts';
import { createHandler, type HandlerOptions } from './handler.ts';
import { listenWithNode } from './http/node-http.ts';

export interface StreamsServerOptions extends HandlerOptions {
  readonly host: string;
  /** Port to listen on; 0 picks a free one. */
  readonly port: number;
  readonly security: Security;
}

export interface StreamsServer {
  /** `host:port` at which it listens. */
  readonly address: string;
  close(): Promise<void>;
}

/** Rejects with PORT_IN_USE or BAD_OPTION. */
export async function startStreamsServer(options: StreamsServerOptions): Promise<StreamsServer> {
  checkHost(options.host, 'the HTTP port', LOOPBACK_ONLY);
  const handler = createHandler(options);
  const listener = await listenWithNode(options.host, options.port, handler);
  return {
    address: addressOf(options.host, listener.port),
    close: () => {
      handler.close();
      return listener.close();
    },
  };
}
