/** Options of those who know a cluster only by the names of its scribes and a shared secret. */
import { addresses, badOption, filePath, type Settings } from './options.ts';
import { dashed } from './settings.ts';

export const peerOptions = {
  peers: addresses({
    description: 'All scribes, the same everywhere; they form the cluster once. With --secret-file.',
  }),
  secretFile: filePath({
    description:
      'File with the secret from which all certificates are made; its holder can do everything. With --peers.',
  }),
};

interface ByPeers {
  readonly peers: readonly string[];
  readonly secretFile: string;
}

/** Null without --peers. `excluded`: the options that say the same in another way. */
export function peersIn<Given extends Settings<typeof peerOptions>>(
  settings: Given,
  excluded: readonly (keyof Given & string)[],
): ByPeers | null {
  const { peers, secretFile } = settings;
  if ((peers.length === 0) !== (secretFile === undefined)) throw badOption('--peers and --secret-file go together');
  if (secretFile === undefined) return null;
  const other = excluded.find((name) => [settings[name]].flat().some(Boolean));
  if (other !== undefined) throw badOption(`--${dashed(other)} does not go with --peers`);
  return { peers, secretFile };
}
