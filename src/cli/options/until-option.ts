/** `--until`: a moment in an archive, as the index of an entry or as a time. */
import type { Until } from '../../ops/archive/plan/restore.ts';
import { type Option, refuse } from './options.ts';

/** A time without a zone is refused: hosts differ in theirs, and hours of writes would be lost or kept by mistake. */
const TIME = /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?) ?(Z|[+-]\d\d:?\d\d)$/i;
const RULE = 'the index of an entry, or a time with its zone like 2026-03-01T14:05:00Z or 2026-03-01T15:05:00+01:00';

export const until: Option<Until | undefined> = {
  kind: 'single',
  placeholder: 'time|index',
  description: 'The last entry to take from the archive: its index, or a time with its zone; without it the newest.',
  defaultValue: undefined,
  parse(given) {
    const text = given instanceof Date ? '' : String(given);
    if (/^[1-9]\d*$/.test(text) && Number.isSafeInteger(Number(text))) return { index: Number(text) };
    const [, day, time, zone] = TIME.exec(text.toUpperCase()) ?? [];
    const millis = Date.parse(`${day}T${time}${zone}`);
    // The parser takes 30 February for a day in March.
    if (Number.isNaN(millis) || !new Date(`${day}T00:00Z`).toISOString().startsWith(day!)) return refuse(given, RULE);
    return { millis };
  },
};
