/**
 * The options `--peers` and `--secret-file`, which replace the cluster file and the certificates. With them, servers
 * form or find their cluster from the scribes' addresses, and derive their certificates from a shared secret.
 */
import { MAX_SCRIBES } from '../../core/limits.ts';
import { addresses, badOption, filePath, integer, type Settings } from './options.ts';
import { dashed } from './settings.ts';

export const peerOptions = {
  peers: addresses({
    description:
      'Addresses of all scribes, the same on every server; these scribes form the cluster at their first start. ' +
      'Needs --secret-file.',
  }),
  secretFile: filePath({
    description:
      'File with the secret from which all certificates are derived; the secret grants full access. Needs --peers.',
  }),
  previousSecretFile: filePath({
    description: 'File with the old secret, which is accepted too while the secret is being changed.',
  }),
};

/** Only servers take this option. A command asks every address of a name, however many there are. */
export const peerCount = integer({
  description: 'Expected number of scribes, if --peers is one DNS name that has an address for each.',
  minimum: 1,
  maximum: MAX_SCRIBES,
});

interface ByPeers {
  readonly peers: readonly string[];
  readonly secretFile: string;
}

/**
 * Returns the peers and the secret file, or null if neither is given. Throws BAD_OPTION if only one of the two is
 * given, or if they are combined with one of the options in `excluded`.
 */
export function peersIn<Given extends Settings<typeof peerOptions>>(
  settings: Given,
  excluded: readonly (keyof Given & string)[],
): ByPeers | null {
  const { peers, secretFile } = settings;
  if ((peers.length === 0) !== (secretFile === undefined))
    throw badOption('--peers and --secret-file must be given together');
  if (secretFile === undefined && settings.previousSecretFile !== undefined)
    throw badOption('--previous-secret-file needs --secret-file');
  if (secretFile === undefined) return null;
  const other = excluded.find((name) => [settings[name]].flat().some(Boolean));
  if (other !== undefined) throw badOption(`--${dashed(other)} cannot be combined with --peers`);
  return { peers, secretFile };
}
