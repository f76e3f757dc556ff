/**
 * Finds edits that need a new `version`, and have none. No migration runs for them, so they would silently miss the live state, and
 * no earlier state would be kept. In the dry run of a deploy, the running code makes a summary of its definition, and the new code checks it.
 */

import { decodeSettings, encodeSettings } from '../../../base/machine-settings.ts';
import { Store } from '../values/index.ts';
import { initialStore, migratedAgain } from './migrations.ts';
import type { Parts } from './parts.ts';
import { type ConfiguredDefinition, configured } from './settings.ts';

const MAX_SHAPE_FIELDS = 1000;
const MAX_SHAPE_DEPTH = 16;
/** A larger state is not migrated again: that must be far from the bounds of a copy's time and memory. */
const MAX_KEPT_BYTES = 8 * 1024 * 1024;
const OBJECT = 'an object';

type Fields = Record<string, unknown>;
/** The kind of a value, or the shapes of the fields of an object. */
type Shape = string | null | Map<string, Shape>;

export interface DefinitionSummary {
  readonly version: number;
  /** What the schema has made of the settings, as from `encodeSettings`. */
  readonly settings: string | undefined;
  /** Of `state()`. */
  readonly shape: Shape;
  /** Digests of what the migrations make of the last kept state, by the path of each top-level field. */
  readonly migrated: Map<string, string>;
  /** The same of `state()`; empty if nothing was migrated. */
  readonly defaults: Map<string, string>;
}

export const summarizeDefinition = (definition: ConfiguredDefinition, parts: Parts): DefinitionSummary => ({
  version: definition.version,
  settings: encodeSettings(definition.context.settings),
  shape: shapeOf(definition),
  ...digestsOf(definition, parts),
});

/** Throws, with the remedy, if this code differs from the `old` one in a way that only a migration could bring to the state. */
export function checkDefinitionSummary(definition: ConfiguredDefinition, parts: Parts, old: DefinitionSummary): void {
  try {
    compare(definition, parts, old);
  } catch (difference) {
    if (!isDueToSettings(definition, parts, old)) throw difference;
  }
}

/**
 * A migration or `state()` that reads a setting gives another result when that setting changes. This is no edit of the code, and
 * must not keep the new settings from being deployed. So the new code is compared once more, with the old settings.
 */
function isDueToSettings(definition: ConfiguredDefinition, parts: Parts, old: DefinitionSummary): boolean {
  const { settings } = definition.context;
  if (encodeSettings(settings) === old.settings) return false;
  const oldSettings = decodeSettings(old.settings);
  // An optional setting may have been unset before, and a setting may be new to the code. Both readings are tried.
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
    // A default may change at any time, although a migration that begins with `...state()` passes it on.
    if (before === digest || (before === old.defaults.get(path) && digest === defaults.get(path))) continue;
    const advice = `first run \`scriptorium rollback ${parts.kept.kept.at(-1)?.version}\``;
    throw new Error(
      `the migration to version ${version} now gives another ${path}, but it has run already; to run it again, ${advice}; to keep the state, ${raise}`,
    );
  }
  const shape = shapeOf(definition);
  const missed = parts.store.view((state) => findMissed(state, old.shape, shape, 'state'));
  if (missed !== null) throw new Error(`${missed}; ${raise}`);
}

function findMissed(live: unknown, old: Shape, shape: Shape, path: string): string | null {
  const [was, is] = [old, shape].map((one) => (one instanceof Map ? OBJECT : one));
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

/** Also for drafts. Null for `null` and `undefined`, which hold the place of anything. */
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

/** By field, since a migration may also return those that were added later. */
function digestsByField(store: Store): Map<string, string> {
  const state = store.copy() as Fields;
  if (kindInWords(state) !== OBJECT || Object.keys(state).length > MAX_SHAPE_FIELDS)
    return new Map([['state', store.digest()]]);
  return new Map(Object.entries(state).map(([field, value]) => [`state.${field}`, new Store([value]).digest()]));
}
