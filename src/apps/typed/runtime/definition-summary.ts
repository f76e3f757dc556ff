/**
 * Detects edits of a typed machine that need a new `version` and a migration, but are deployed under the old version.
 * Without this check, such an edit would silently have no effect on the live state, and no earlier state would be kept
 * for a rollback.
 *
 * During the dry run of a deploy, the old code summarizes its definition of the machine. The new code compares its own
 * definition with that summary, and looks for two kinds of edit:
 * - A change in the shape of the initial state, which `state()` returns. An example is a new nested field.
 * - A change in a migration that has already run. The old and the new code each run their migrations again on the
 *   newest kept state (the state from before the last migration), and the results are compared.
 */

import { decodeSettings, encodeSettings } from '../../../base/machine-settings.ts';
import { Store } from '../values/index.ts';
import { initialStore, migratedAgain } from './migrations.ts';
import type { Parts } from './parts.ts';
import { type ConfiguredDefinition, configured } from './settings.ts';

const MAX_SHAPE_FIELDS = 1000;
const MAX_SHAPE_DEPTH = 16;
/**
 * The check for an edited migration is skipped if the kept state is larger than this, to stay well within the dry run's
 * time and memory limits.
 */
const MAX_KEPT_BYTES = 8 * 1024 * 1024;
const OBJECT = 'an object';

type Fields = Record<string, unknown>;
/**
 * The shape of a value. For a plain object, it maps each field to its shape. For `null` and `undefined`, it is null.
 * For any other value, it names the type, such as "a Map".
 */
type Shape = string | null | Map<string, Shape>;

export interface DefinitionSummary {
  readonly version: number;
  /** The output of the settings schema, encoded by `encodeSettings`. */
  readonly settings: string | undefined;
  /** The shape of the value that `state()` returns. */
  readonly shape: Shape;
  /**
   * The result of running the migrations again on the newest kept state. Maps the path of each top-level field, such as
   * `state.accounts`, to a digest of the field's value.
   */
  readonly migrated: Map<string, string>;
  /** A digest of each top-level field that `state()` returns, by the field's path. Empty if `migrated` is empty. */
  readonly defaults: Map<string, string>;
}

export const summarizeDefinition = (definition: ConfiguredDefinition, parts: Parts): DefinitionSummary => ({
  version: definition.version,
  settings: encodeSettings(definition.context.settings),
  shape: shapeOf(definition),
  ...digestsOf(definition, parts),
});

/** Throws if `definition` differs from the `old` code in a way that needs a migration. The error names the remedy. */
export function checkDefinitionSummary(definition: ConfiguredDefinition, parts: Parts, old: DefinitionSummary): void {
  try {
    compare(definition, parts, old);
  } catch (difference) {
    if (!isDueToSettings(definition, parts, old)) throw difference;
  }
}

/**
 * Returns true if the difference from the old code comes only from changed settings. A migration or `state()` that
 * reads a setting gives a different result when the setting changes, and that must not block the deploy. So the new
 * code is compared once more, this time with the old settings.
 */
function isDueToSettings(definition: ConfiguredDefinition, parts: Parts, old: DefinitionSummary): boolean {
  const { settings } = definition.context;
  if (encodeSettings(settings) === old.settings) return false;
  const oldSettings = decodeSettings(old.settings);
  // A key may be in the new settings only. Perhaps the old code knew that setting, and it was unset. Or perhaps the
  // setting is new, and the new code requires it. So try both: leave such keys out, or give them their new values.
  return [oldSettings, Object.freeze({ ...settings, ...oldSettings })].some((one) => {
    try {
      compare(configured(definition, one), parts, old);
      return true;
    } catch {
      return false;
    }
  });
}

function compare(definition: ConfiguredDefinition, parts: Parts, old: DefinitionSummary): void {
  const { version } = definition;
  if (version !== old.version) return;
  const raise = `add a migration to \`version: ${version + 1}\``;
  const { migrated, defaults } = digestsOf(definition, parts);
  for (const [path, digest] of migrated) {
    const before = old.migrated.get(path) ?? digest;
    // Editing a default in `state()` does not count as editing the migration, although a migration may copy defaults.
    // So accept a field that equals its default in both the old and the new code.
    if (before === digest || (before === old.defaults.get(path) && digest === defaults.get(path))) continue;
    const advice = `first run \`scriptorium rollback ${parts.kept.kept.at(-1)?.version}\``;
    throw new Error(
      `the migration to version ${version} has run already, but its code now gives a different ${path}; to run it again, ${advice}; to keep the current state, ${raise}`,
    );
  }
  const shape = shapeOf(definition);
  const missed = parts.store.view((state) => findMissed(state, old.shape, shape, 'state'));
  if (missed !== null) throw new Error(`${missed}; ${raise}`);
}

/**
 * Looks for an edit of `state()` that the live state does not reflect. Returns a description of the first such edit, or
 * null if there is none.
 * @param live - The value at `path` in the live state.
 * @param old - The shape at `path` of what the old code's `state()` returns.
 * @param shape - The same for the new code.
 */
function findMissed(live: unknown, old: Shape, shape: Shape, path: string): string | null {
  const was = old instanceof Map ? OBJECT : old;
  const is = shape instanceof Map ? OBJECT : shape;
  if (was === null || is === null || kindInWords(live) !== was) return null;
  if (was !== is) return `${path} is ${was}, and \`state()\` now has ${is} there`;
  if (!(old instanceof Map && shape instanceof Map)) return null;
  for (const [field, below] of shape) {
    if (!old.has(field) && !Object.hasOwn(live as Fields, field))
      return `${path}.${field} is new, and only top-level fields get their value from \`state()\``;
    const missed = findMissed((live as Fields)[field], old.get(field) ?? null, below, `${path}.${field}`);
    if (missed !== null) return missed;
  }
  return null;
}

/**
 * Names the kind of a value or draft. Returns null for `null` and `undefined`, which may be placeholders for any kind.
 */
function kindInWords(value: unknown): string | null {
  if (value == null) return null;
  if (typeof value !== 'object') return `a ${typeof value}`;
  if (Array.isArray(value)) return 'an array';
  const type = [Map, Set, Date, Uint8Array].find((one) => value instanceof one);
  return type === undefined ? OBJECT : `a ${type.name}`;
}

function shapeOf(definition: ConfiguredDefinition): Shape {
  let left = MAX_SHAPE_FIELDS;
  const visit = (value: unknown, depth: number): Shape => {
    const kind = kindInWords(value);
    if (kind !== OBJECT) return kind;
    const fields = Object.entries(value as Fields).filter(([, below]) => below !== undefined);
    if (fields.length > left || depth === MAX_SHAPE_DEPTH) return kind;
    left -= fields.length;
    return new Map(fields.map(([field, below]) => [field, visit(below, depth + 1)]));
  };
  return visit(initialStore(definition).copy(), 0);
}

function digestsOf(
  definition: ConfiguredDefinition,
  { kept }: Parts,
): Pick<DefinitionSummary, 'migrated' | 'defaults'> {
  const past = kept.newest(MAX_KEPT_BYTES);
  const store = past && migratedAgain(past, definition);
  if (store === null) return { migrated: new Map(), defaults: new Map() };
  return { migrated: digestsByField(store), defaults: digestsByField(initialStore(definition)) };
}

/**
 * Returns a digest for each top-level field. With separate digests, the check can ignore a field that only the new
 * code's migration returns. Adding such a field is allowed.
 */
function digestsByField(store: Store): Map<string, string> {
  const state = store.copy() as Fields;
  if (kindInWords(state) !== OBJECT || Object.keys(state).length > MAX_SHAPE_FIELDS)
    return new Map([['state', store.digest()]]);
  return new Map(Object.entries(state).map(([field, value]) => [`state.${field}`, new Store([value]).digest()]));
}
