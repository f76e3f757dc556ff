/** What the log says for each alarm of the protocol logic. */
import type { Alarm } from '../../../core/effects.ts';

export const ALARMS: Record<Alarm['kind'], string> = {
  'disk-went-back':
    'this scribe lacks what it acknowledged: its directory is an old copy, or its disk has lost synced data; it is not counted, replace it',
  'unknown-disk':
    'this scribe came with another storage uuid than the configuration names; it is not counted; `members replace` lets it in',
  'far-term':
    'this scribe reports a term far above those of the others, so it takes no part; if that does not change, replace it',
  'lacks-committed':
    'an entry is committed, as this scribe or worker knows, and the scribes that elected this leader have lost it; nothing is served before somebody decides what to go on with: see docs/operating/rolled-back-scribes.md',
};
