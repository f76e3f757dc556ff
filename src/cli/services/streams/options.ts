/** The options of a worker's port for Durable Streams. */
import { address, badOption, directoryPath, filePath, type Settings } from '../../options/options.ts';

export const httpOptions = {
  http: address({
    description: 'Address for Durable Streams over HTTP; needs named logs, and off loopback TLS and --http-tokens.',
  }),
  httpTokens: filePath({ description: 'File of `token add`; every HTTP request then needs one of its tokens.' }),
  httpCertificate: directoryPath({
    description: "Directory with tls.key and tls.crt for the HTTP port; without it, off loopback, the worker's.",
  }),
};

export function checkHttpOptions(settings: Settings<typeof httpOptions> & { readonly machine?: unknown }): void {
  if (settings.http === undefined && (settings.httpTokens ?? settings.httpCertificate) !== undefined)
    throw badOption('--http-tokens and --http-certificate need --http');
  if (settings.http !== undefined && settings.machine === undefined)
    throw badOption('--http serves named logs; it needs --machine scriptorium/logs, or a typed machine');
}
