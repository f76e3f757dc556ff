/**
 * The options that name a cluster by its peers. With them, servers form or find their cluster from the scribes'
 * addresses. Certificates are derived from `--secret-file`, or read from `--tls`.
 */
import { MAX_SCRIBES } from '../../core/limits.ts';
import { addresses, directoryPath, filePath, integer, toggle } from './options.ts';

export const peerOptions = {
  peers: addresses({
    description:
      'Addresses of the nodes or scribes. Give every server all of them: they form the cluster at their first start. ' +
      'Other commands need only one that answers.',
  }),
  secretFile: filePath({
    description: 'File with the secret from which all certificates are derived; the secret grants full access.',
  }),
  tls: directoryPath({
    description:
      'Directory with certificates from an authority, in place of --secret-file; by default `tls` beside the cluster ' +
      "file, or in a server's directory, if it exists.",
  }),
  previousSecretFile: filePath({
    description: 'File with the old secret, which is accepted too while the secret is being changed.',
  }),
};

/**
 * The options with which a server forms or finds its cluster. A server cannot tell whether a DNS name lists all voters
 * yet, so it may also need `--peer-count`. Other commands need only servers that answer.
 */
export const serverPeerOptions = {
  ...peerOptions,
  peerCount: integer({
    description: 'Number of voters, if --peers is one DNS name that has an address for each scribe.',
    minimum: 1,
    maximum: MAX_SCRIBES,
  }),
  insecure: toggle({
    description: 'Run without certificates, and accept connections from every host that can reach the port.',
  }),
};
