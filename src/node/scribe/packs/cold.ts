/** What the log says of the packs that are left to the archive. */
import type { ScribeCore } from '../../../core/scribe/core.ts';
import type { KeeperOptions } from './keeper.ts';

export const coldByLog = (
  core: Pick<ScribeCore, 'peers' | 'configuration' | 'commit' | 'durableTail'>,
): Pick<KeeperOptions, 'coldThrough' | 'committedColdThrough'> => ({
  coldThrough: () => core.peers.configuration.coldThrough ?? 0,
  // An entry that is not committed may be replaced by one that turns the archive off.
  committedColdThrough: () => {
    const { id, configuration } = core.configuration;
    return id.index > Math.min(core.commit.index, core.durableTail.index) ? null : (configuration.coldThrough ?? 0);
  },
});
