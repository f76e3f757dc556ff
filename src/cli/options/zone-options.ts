/** Options for zones and spare scribes. */
import { REPLACE_AFTER_MILLIS } from '../../core/timing.ts';
import { addresses, identifier, integer } from './options.ts';

export const zone = identifier({
  description: 'Label of the servers that can fail together with this one, such as a rack.',
});

export const placementOptions = {
  zone,
  leaderZone: identifier({ description: 'Zone in which the leader should be.' }),
  spares: addresses({ description: 'Blank scribes, started with `scribe --join`, that replace dead ones unasked.' }),
  replaceAfterSeconds: integer({
    description: 'How long a scribe must be dead before one of --spares replaces it.',
    defaultValue: REPLACE_AFTER_MILLIS.default / 1000,
    minimum: REPLACE_AFTER_MILLIS.min / 1000,
    maximum: 7 * 24 * 3600,
    unit: 's',
  }),
};
