/**
 * Converts a state that earlier code has written into the shape that the current code expects: it runs the migrations
 * that have not run yet, and adds new top-level fields. It also looks for signs of a mistake in a migration, such as a
 * misspelt field. The dry run of a deploy refuses code that shows such a sign.
 *
 * Converting a large state takes longer than the time limit of one call. Our own passes over the state report their
 * progress (../values/progress.ts). The user's function works on ordinary objects, so its progress cannot be seen. Its
 * time limit grows with the size of its input instead, which still ends an endless loop.
 */
import type { CodeChange } from '../../../node/machine/contract.ts';
import { rethrowFailedAllocation } from '../../../node/machine/failed-allocation.ts';
import { Store } from '../values/index.ts';
import { type ContainerKind, kindOf, sizeOf } from '../values/kinds.ts';
import { withoutClockOrRandomness } from './determinism.ts';
import { FieldInventory } from './field-inventory.ts';
import { describeThrown, isAbandoned } from './outcomes.ts';
import type { ConfiguredDefinition } from './settings.ts';

type Fields = Record<string, unknown>;
type Migration = (old: never) => object;
type Progressed = CodeChange['progressed'];

/** A migration gets one more time limit for each this many pieces of its input, which are about 8 MiB when encoded. */
const PIECES_PER_TIME_LIMIT = 32;

const CONTAINERS: Readonly<Record<string, string>> = {
  object: 'an object',
  dictionary: 'an object',
  array: 'an array',
  map: 'a Map',
  set: 'a Set',
};

/** A state that earlier code has written, with the version and the fields that the earlier code declared. */
interface Inherited {
  readonly store: Store;
  readonly version: number;
  /**
   * The top-level fields of the old `state()`. If the stored state lacks a field, this list shows whether the field is
   * new in the current code, or was deleted by a command.
   */
  readonly fields: readonly string[];
}

interface Adopted {
  readonly store: Store;
  /**
   * The sign of a mistake for which the deploy must be refused, or null. It is returned and not thrown, so that a dry
   * run can still show the converted state.
   */
  readonly misfit: string | null;
}

export const initialStore = ({ state, context }: ConfiguredDefinition): Store =>
  made('the initial state', () => state(context as never)).store;

/** Returns the names of the top-level fields; none if the state is an array, Map or Set. */
export const fieldsOf = (store: Store): string[] =>
  store.view((state) => (Symbol.iterator in (state as object) ? [] : Object.keys(state as object)));

/**
 * Runs the migrations that have not run yet, and gives new top-level fields their defaults. `declared` lists the fields
 * of the current code's `state()`. Throws if a needed migration is not defined, or fails.
 */
export function adopt(
  old: Inherited,
  definition: ConfiguredDefinition,
  declared: readonly string[],
  progressed?: Progressed,
): Adopted {
  const known = new Set(old.fields);
  const added = declared.filter((field) => !known.has(field));
  const isMigrated = old.version !== definition.version;
  if (!isMigrated && added.length === 0) return { store: old.store, misfit: null };
  const defaults = initialStore(definition).copy() as Fields;
  const { store, misfit } = isMigrated
    ? migrate(old, definition, defaults, progressed)
    : { store: old.store, misfit: null };
  const missing = added.filter((field) => !has(store, field));
  const needed = missing.filter((field) => defaults[field] !== undefined);
  store.transact((state) => {
    for (const field of missing) (state as Fields)[field] = defaults[field];
  });
  // Look for a renamed field. The sign is that one field needed its default and another is no longer declared.
  const dropped = old.fields.filter((field) => !Object.hasOwn(defaults, field) && has(old.store, field));
  if (misfit !== null || needed.length === 0 || dropped.length === 0) return { store, misfit };
  const remedy = isMigrated
    ? `return it from migrations.${definition.version}`
    : `move the data in a migration to \`version: ${definition.version + 1}\``;
  const renamed = `the state lacks ${needed.join(', ')}, and \`state()\` no longer has ${dropped.join(', ')}`;
  return { store, misfit: `${renamed}, so a default would take the place of data; ${remedy}` };
}

const has = (store: Store, field: string): boolean => store.view((state) => Object.hasOwn(state as object, field));

function migrate(
  old: Inherited,
  { version, migrations, context }: ConfiguredDefinition,
  defaults: Fields,
  progressed?: Progressed,
): Adopted {
  /** The size of the largest copy so far. */
  let mostPieces = 0;
  const copyOf = (source: Store): Fields => {
    let pieces = 0;
    return source.copy(() => {
      mostPieces = Math.max(mostPieces, ++pieces);
      progressed?.();
    }) as Fields;
  };
  const from = old.version;
  let { store } = old;
  let state = copyOf(store);
  const before = new FieldInventory(state, 'state', progressed);
  const emptyBefore = new Set(emptyFieldsOf(state));
  const steps: Migration[] = [];
  for (let to = from + 1; to <= version; to++) {
    const declared = migrations[to];
    if (declared === undefined) throw new Error(`the state has version ${from}, and migrations.${to} is missing`);
    const migration: Migration = (before) => {
      progressed?.(1 + Math.floor(mostPieces / PIECES_PER_TIME_LIMIT));
      const after = declared(before, context as never);
      progressed?.();
      return after;
    };
    steps.push(migration);
    // `made` may run the migration several times, and a migration may change its input. So every run gets its own copy
    // of `store`. The very first run can use `state`, which is such a copy. A later migration must not get the previous
    // migration's result, which may hold one object in two places. In a deploy of its own, it would find two objects.
    const unused = to === from + 1 ? [state] : [];
    const run = (): object => migration((unused.pop() ?? copyOf(store)) as never);
    ({ state, store } = made(`the migration to version ${to}`, run, progressed));
  }
  const after = new FieldInventory(state, 'state', progressed);
  const isEmptied =
    emptyFieldsOf(state).some((field) => !emptyBefore.has(field)) && after.goneSince(before) !== undefined;
  const slip =
    findOtherKind(state, defaults, 'state') ??
    findOtherField(state, defaults, old.store) ??
    after.findLoss(before, new FieldInventory(defaults)) ??
    (isEmptied ? findMisread(() => copyOf(old.store), steps) : null);
  return { store, misfit: slip && `after the migration to version ${version}, ${slip}` };
}

/** Returns the result of running the migrations on the `old` state, or null if a migration is missing or fails. */
export function migratedAgain(old: Inherited, definition: ConfiguredDefinition): Store | null {
  try {
    return migrate(old, definition, {}).store;
  } catch (error) {
    rethrowFailedAllocation(error);
    return null;
  }
}

/** Libraries look for these properties on any object, so reading one is no sign of a misspelt field. */
const FEATURES = ['toJSON', 'length', 'then'];

const emptyFieldsOf = (state: Fields): string[] =>
  Object.entries(state).flatMap(([field, value]) =>
    containerOf(value) !== undefined && sizeOf(value as object, kindOf(value as object) as ContainerKind) === 0
      ? [field]
      : [],
  );

/**
 * Returns a message if a migration reads a top-level field that the old state does not have, and otherwise null. The
 * result of the migration cannot show this mistake: a misspelt `new Map(old.acounts)` gives an empty Map, just like a
 * Map that was cleared on purpose. So the migrations run again here, on a proxy that records reads. The real run does
 * not use a proxy, because some code cannot handle proxies.
 */
function findMisread(copyOld: () => object, steps: readonly Migration[]): string | null {
  let absent: string | undefined;
  const get = (target: object, field: string | symbol): unknown => {
    if (typeof field === 'string' && !(field in target) && !FEATURES.includes(field)) absent ??= field;
    return Reflect.get(target, field);
  };
  try {
    withoutClockOrRandomness(
      'a migration',
      () => steps.reduce((state, step) => step(new Proxy(state, { get }) as never), copyOld()),
      { isSame: () => true, isLogged: true },
    );
  } catch {
    // The migration may have failed on the proxy. The reads that were recorded until then still count.
  }
  if (absent === undefined) return null;
  return `values have vanished, and it has read ${absent}, which the old state lacks; correct that name, or ask \`'${absent}' in old\` first`;
}

const containerOf = (value: unknown): string | undefined =>
  typeof value === 'object' && value !== null ? CONTAINERS[kindOf(value)] : undefined;

/**
 * Describes a place where `value` and the `initial` state have different kinds of container, such as an array and a
 * Map. Returns null if there is none. Only containers are compared, because a field that begins as null or as a string
 * may legitimately change its type.
 */
function findOtherKind(value: unknown, initial: unknown, path: string): string | null {
  const found = containerOf(value);
  const expected = containerOf(initial);
  if (found === undefined || expected === undefined) return null;
  if (found !== expected) return `${path} is ${found}, and \`state()\` has ${expected} there`;
  if (found !== CONTAINERS.object) return null;
  for (const [field, below] of Object.entries(initial as Fields)) {
    const other = findOtherKind((value as Fields)[field], below, `${path}.${field}`);
    if (other !== null) return other;
  }
  return null;
}

/**
 * Describes a top-level field that the migration has lost or invented, or returns null. Nested objects cannot be
 * checked in this way, because their keys are often data and not field names.
 */
function findOtherField(state: Fields, defaults: Fields, old: Store): string | null {
  const declared = Object.keys(defaults);
  if (Array.isArray(defaults) || declared.length === 0) return null;
  const lost = declared.find(
    (field) => defaults[field] !== undefined && !Object.hasOwn(state, field) && has(old, field),
  );
  if (lost !== undefined) return `the state lacks ${lost}, which it had before; return it from the migration`;
  const stray = Object.keys(state).find((field) => !Object.hasOwn(defaults, field) && !has(old, field));
  return stray === undefined ? null : `the state has a new field ${stray}; correct its name, or add it to \`state()\``;
}

/**
 * Builds a store from the state that `make` returns. The state must not depend on the clock or on randomness. To check
 * that, this function may call `make` more than once.
 */
function made(what: string, make: () => unknown, progressed?: Progressed): { state: Fields; store: Store } {
  const run = () => {
    const state = make();
    if (isAbandoned(state)) throw new TypeError('it has returned a promise; a state machine cannot wait');
    if (typeof state !== 'object' || state === null)
      throw new TypeError('it must return the state, which is an object');
    return { state: state as Fields, store: new Store<unknown>(state, progressed) };
  };
  try {
    return withoutClockOrRandomness(what, run, {
      isSame: (one, other) => one.store.digest() === other.store.digest(),
      isLogged: true,
    });
  } catch (cause) {
    throw new Error(`${what} has failed: ${describeThrown(cause)}`, { cause });
  }
}
