/** The options for a worker's HTTP port, which serves named logs by the protocol Durable Streams. */
import { address, badOption, directoryPath, filePath, type Settings } from '../../options/options.ts';

export const httpOptions = {
  http: address({
    description:
      'Address for Durable Streams over HTTP. Needs named logs; unless it is a loopback address, also TLS and ' +
      '--http-tokens.',
  }),
  httpTokens: filePath({
    description: 'Token file from `token add`; every HTTP request then needs one of its tokens.',
  }),
  httpCertificate: directoryPath({
    description:
      "Directory with tls.key and tls.crt for the HTTP port; by default the worker's own certificate, or none on " +
      'loopback.',
  }),
};

/** Throws BAD_OPTION if the options do not go together. */
export function checkHttpOptions(settings: Settings<typeof httpOptions> & { readonly machine?: unknown }): void {
  if (settings.http === undefined && (settings.httpTokens ?? settings.httpCertificate) !== undefined)
    throw badOption('--http-tokens and --http-certificate need --http');
  if (settings.http !== undefined && settings.machine === undefined)
    throw badOption('--http serves named logs; it needs --machine scriptorium/logs, or a typed machine');
}
