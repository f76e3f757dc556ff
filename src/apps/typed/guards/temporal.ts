/**
 * The guards that keep a typed machine's code deterministic use these helpers for the `Temporal` date API. Only some
 * versions and builds of Node.js have `Temporal` natively. A state machine may also bundle a polyfill, which installs
 * itself on global objects.
 */

/** The part of the native `Temporal` that the guards use. */
interface NativeTemporal {
  readonly Now: object;
  readonly Instant: {
    fromEpochMilliseconds(millis: number): { toZonedDateTimeISO(zone: unknown): Zoned };
  };
}

export type Zoned = Record<'toInstant' | 'toPlainDateTime' | 'toPlainDate' | 'toPlainTime', () => unknown>;

export const nativeTemporal = (): NativeTemporal | undefined => Reflect.get(globalThis, 'Temporal');

/** Returns the prototypes of the native `Temporal` classes whose names match. Empty if Node.js has no `Temporal`. */
export function temporalPrototypes(ofClasses: RegExp): object[] {
  const temporal = nativeTemporal() ?? {};
  const names = Object.getOwnPropertyNames(temporal).filter((name) => ofClasses.test(name));
  return names.flatMap((name) => Reflect.get(temporal, name).prototype ?? []);
}

/**
 * The properties that a polyfill overwrites, as pairs of an object and a property name. The guards leave these
 * properties writable when they freeze the other built-ins.
 */
export const POLYFILLED = new Map<object, string>([
  [globalThis, 'Temporal'],
  [Intl, 'DateTimeFormat'],
  [Date.prototype, 'toTemporalInstant'],
]);

let originals: (readonly [owner: object, key: string, value: unknown])[] | undefined;

/**
 * Restores the `POLYFILLED` properties to their original values, which the first call saves.
 *
 * Call this before a new bundle loads. Otherwise workers could diverge after a deploy: the new code would see the old
 * code's polyfill on a worker that was already running, but not on a worker that starts later.
 */
export function removePolyfill(): void {
  originals ??= Array.from(POLYFILLED, ([owner, key]) => [owner, key, Reflect.get(owner, key)]);
  for (const [owner, key, value] of originals) {
    if (owner === globalThis && value === undefined) Reflect.deleteProperty(owner, key);
    // Define the property even if its value is undefined, because a polyfill could not add it once `owner` is frozen.
    else Object.defineProperty(owner, key, { value, writable: true, configurable: true });
  }
}
