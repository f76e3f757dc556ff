/** Turns the options of `startNode` into those of its scribe. The command line uses this file too. */

import type { Logger } from '../base/log.ts';
import { ScribeNode } from '../node/scribe/node.ts';
import { DEFAULT_BLOCK_LIMITS } from '../storage/journal-types.ts';
import type { ScribeRole } from './by-peers.ts';
import { checkDirectory } from './check-directory.ts';
import { type ServerSettings, settingsFor } from './server-options.ts';

/** Returns the role of a scribe in `directory`, for `Servers.start`. */
export function scribeRole(directory: string, settings: ServerSettings, logger: Logger): ScribeRole {
  const {
    neverForm,
    segmentBytes,
    allowBuffered = false,
    writeMode = 'auto',
    maxBlockBytes = DEFAULT_BLOCK_LIMITS.maxBlockBytes,
    blocksInFlight = DEFAULT_BLOCK_LIMITS.blocksInFlight,
    lingerMicros = 0,
    leaseMillis: maxLeaseMillis = 0,
    ...others
  } = settingsFor('scribe', settings);
  const writing = { writeMode, maxBlockBytes, blocksInFlight, lingerMicros };
  const options = { ...others, directory, allowBuffered, writing, maxLeaseMillis, logger };
  return {
    directory,
    allowBuffered,
    neverForm,
    segmentBytes,
    wantsOwnPort: settings.transport === 'uws',
    check: () => checkDirectory(directory),
    start: (place) => ScribeNode.start({ ...place, ...options }),
  };
}
