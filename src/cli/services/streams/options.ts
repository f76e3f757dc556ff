/** The options for a worker's HTTP port, which serves named logs over the Durable Streams protocol. */
import { MACHINE_NAME_PATTERN } from '../../../core/shards.ts';
import { address, badOption, directoryPath, filePath, type Settings, text } from '../../options/options.ts';

export const httpOptions = {
  http: address({
    description:
      'Address for Durable Streams over HTTP. Requires named logs. A non-loopback address also requires TLS and ' +
      '--http-tokens.',
  }),
  httpMachine: text({
    placeholder: 'name',
    rule: 'the name of a machine, like logs',
    test: (value) => MACHINE_NAME_PATTERN.test(value),
  })({ description: 'The machine in --serve whose logs the HTTP port serves. Default: the logs of --machine.' }),
  httpTokens: filePath({
    description: 'Token file from `token add`. Every HTTP request must then carry one of its tokens.',
  }),
  httpCertificate: directoryPath({
    description:
      "Directory with tls.key and tls.crt for the HTTP port. Default: the worker's own certificate, or no TLS on " +
      'loopback.',
  }),
};

/** Throws BAD_OPTION if an HTTP option is given without another option that it requires. */
export function checkHttpOptions(settings: Settings<typeof httpOptions> & { readonly machine?: unknown }): void {
  if (settings.http === undefined && (settings.httpTokens ?? settings.httpCertificate) !== undefined)
    throw badOption('--http-tokens and --http-certificate need --http');
  if (settings.http === undefined && settings.httpMachine !== undefined) throw badOption('--http-machine needs --http');
  if (settings.http !== undefined && (settings.machine ?? settings.httpMachine) === undefined)
    throw badOption(
      '--http serves named logs, so --machine must be scriptorium/logs or a typed machine; ' +
        'for a machine in --serve, give --http-machine',
    );
}
