/**
 * The public function `serveStreams`, which opens a Durable Streams HTTP port for a worker that runs in the user's own
 * program.
 */

import { silentLogger } from '../../base/log.ts';
import { integer, optionsCheck, required, TEXT } from '../../base/options.ts';
import type { WorkerNode } from '../../node/worker/node.ts';

/** The address and the access control of `serveStreams`. */
export interface ServeStreamsOptions {
  /**
   * Address to listen on. Any address other than loopback requires `tokens` and TLS. For TLS, either set `certificate`
   * or start the worker with the option `tls`.
   */
  readonly host: string;
  /** Port to listen on; 0 picks a free one. */
  readonly port: number;
  /**
   * Path of the file of access tokens, which `scriptorium token add` creates.
   * @defaultValue none: every caller may read and write
   */
  readonly tokens?: string;
  /**
   * Directory with `tls.key` and `tls.crt`.
   * @defaultValue the worker's certificate, or no TLS on a loopback address
   */
  readonly certificate?: string;
}

/** A running HTTP port. */
export interface StreamsPort {
  /** The `host:port` on which the port listens. */
  readonly address: string;
  /**
   * Stops listening, and waits up to 5 s for the requests in flight to be answered.
   * @example await streams.close();
   */
  close(): Promise<void>;
}

const checkOptions = optionsCheck<ServeStreamsOptions>({
  host: required(TEXT),
  port: required({ ...integer(0, 65_535), expected: 'a port, 0 to 65535' }),
  tokens: TEXT,
  certificate: TEXT,
});

/**
 * Serves the named logs of a worker over HTTP, as Durable Streams. Close the returned port before stopping the worker.
 * @example const streams = await serveStreams(worker, { host: '127.0.0.1', port: 4437 });
 * @throws BAD_OPTION, BAD_CERTIFICATE, PORT_IN_USE.
 */
export async function serveStreams(worker: WorkerNode, options: ServeStreamsOptions): Promise<StreamsPort> {
  checkOptions(options);
  const { startStreamsServer } = await import('./server.ts');
  return await startStreamsServer({
    ...options,
    security: worker.security,
    service: worker,
    alarms: worker.alarms,
    log: silentLogger,
  });
}
