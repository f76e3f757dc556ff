/** Builds the messages that tell an operator why a moment cannot be restored from an archive, and which moment can. */

import { ScriptoriumError } from '../../../base/errors.ts';
import type { Archive } from '../../archive/archive.ts';
import type { NoPlan, Until } from '../../archive/plan/restore.ts';
import type { Hole, Point, Span } from '../../archive/plan/spans.ts';

const LAST_DATE_MILLIS = 8.64e15;

export const describeTime = (millis: number): string => new Date(Math.min(millis, LAST_DATE_MILLIS)).toISOString();

export const describePoint = ({ index, millis }: Point): string => `entry ${index} of ${describeTime(millis)}`;

export const describeSpan = ({ first, last }: Span): string => `from ${describePoint(first)} to ${describePoint(last)}`;

export const describeHole = ({ firstIndex, lastIndex }: Hole): string =>
  `the archive has a hole: entries ${firstIndex} to ${lastIndex} are missing`;

/**
 * Like `describeHole`, but for use after a list of damaged or missing objects. The hole's entries may then exist, but
 * depend on a listed object.
 */
export const describeUnusable = (hole: Hole): string => `${describeHole(hole)}, or need an object named above`;

const NOTHING_BEFORE = 'nothing before that can be restored';

const describeUntil = (until: Until): string =>
  'index' in until ? `entry ${until.index}` : describeTime(until.millis);

/**
 * Returns the error for a moment that cannot be restored. Its message suggests the nearest moment that can. `faults`
 * are the errors of the damaged or missing objects that the restore had to leave out.
 */
export function notRestorable(
  { url, shard }: Pick<Archive, 'url' | 'shard'>,
  until: Until,
  why: NoPlan,
  faults: readonly ScriptoriumError[],
): ScriptoriumError {
  // An index in `--until` is one of shard 0, so only a time can name a moment of another shard.
  const flagsFor = ({ index, millis }: Point): string =>
    shard === 0 ? `--from ${url} --until ${index}` : `--until ${describeTime(millis)}`;
  const offer = (which: string, point: Point | null): string =>
    point === null || point.index === 0
      ? NOTHING_BEFORE
      : `the ${which} moment that can be restored is ${describePoint(point)}: ` +
        `run the same command with \`${flagsFor(point)}\``;
  const reasons = faults.map(({ message }) => message);
  if (why.kind === 'empty' && faults.length === 0) reasons.push(`${url} is empty`);
  if (why.kind === 'hole' && faults.length === 0) reasons.push(describeHole(why.hole));
  if (why.kind === 'tooLate' && faults.length === 0) reasons.push('the archive ends before it');
  if (why.kind === 'tooEarly' && faults.length === 0) reasons.push('the archive begins after it');
  const remedy =
    why.kind === 'tooEarly' ? offer('first', why.first) : offer('last', why.kind === 'empty' ? null : why.last);
  const code = faults[0]?.code ?? (why.kind === 'hole' ? 'RANGE_GONE' : 'BAD_OPTION');
  // With a wrong encryption key no data is lost, so do not claim that nothing can be restored.
  if (code !== 'WRONG_KEY' || remedy !== NOTHING_BEFORE) reasons.push(remedy);
  return new ScriptoriumError(code, `${describeUntil(until)} cannot be restored: ${reasons.join('; ')}`, {
    outcome: 'not-executed',
  });
}
