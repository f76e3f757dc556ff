/** Tells people how full the table of idempotency keys is: an operator through bounds, and a caller through a refusal. */
import type { Bound } from '../../../base/alarms/bounds.ts';
import { type CallOutcome, OUTCOME, type Overload } from '../format/calls.ts';
import { encodeValue } from '../values/index.ts';
import type { Scope } from './lanes.ts';
import type { KeyLimits } from './options.ts';
import { type KeyTable, SHARE_FACTOR } from './table.ts';

const MEASURES = {
  maxKeys: { unit: 'keys', counts: 'idempotency keys within their window' },
  maxBytes: { unit: 'bytes', counts: 'bytes for idempotency keys within their window' },
} as const;

const describeScope = (name: string): string =>
  name === ''
    ? 'the default scope (calls without `idempotencyScope`)'
    : `the scope ${JSON.stringify(name.slice(0, 100))}`;

/** Returns four bounds: the keys and the bytes, each of the whole table and of the scope that has the most. */
export const boundsOf = (table: KeyTable): Bound[] => [...measure(table, 'maxKeys'), ...measure(table, 'maxBytes')];

function measure(table: KeyTable, option: keyof KeyLimits): Bound[] {
  const { unit, counts } = MEASURES[option];
  const used = table.guaranteed[unit];
  const limit = table.limits[option];
  let fullest: Scope | undefined;
  for (const scope of table.scopes) if (scope.guaranteed[unit] > (fullest?.guaranteed[unit] ?? 0)) fullest = scope;
  const usedByFullest = fullest?.guaranteed[unit] ?? 0;
  const leftByOthers = limit - (used - usedByFullest);
  const remedy = `deploy a higher \`idempotency.${option}\`, or a shorter \`idempotency.windowMillis\``;
  return [
    { name: `idempotency-${unit}`, counts, used, limit, whenFull: 'all calls with new keys are refused', remedy },
    {
      name: `idempotency-scope-${unit}`,
      counts: `${counts} that one scope may have`,
      used: usedByFullest,
      limit: Math.max(1, Math.ceil((SHARE_FACTOR * leftByOthers) / (SHARE_FACTOR + 1))),
      fullest: fullest && describeScope(fullest.name),
      whenFull: 'calls of that scope with new keys are refused',
      remedy: `slow down the callers of that scope, or ${remedy}`,
    },
  ];
}

/** The outcome of a call whose key finds no room. It is a replicated result, so its text must never change. */
export function noRoom(table: KeyTable, scope: string, option: keyof KeyLimits, nowMillis: number): CallOutcome {
  const retryAfterMillis = table.roomAfterMillis(scope) + 1 - nowMillis;
  const { unit } = MEASURES[option];
  const problem =
    table.guaranteed[unit] >= table.limits[option]
      ? `the table of idempotency keys has no room for ${describeScope(scope)}`
      : `${describeScope(scope)} has used up its share of the table of idempotency keys`;
  const remedy = `raise idempotency.${option} (now ${table.limits[option]}) or shorten idempotency.windowMillis`;
  const overload: Overload = [`${problem}; retry in ${retryAfterMillis} ms, or ${remedy}`, retryAfterMillis];
  return { status: OUTCOME.overloaded, value: encodeValue(overload) };
}
