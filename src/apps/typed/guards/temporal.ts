/**
 * Helps the determinism guards with the `Temporal` date API. Only some versions and builds of Node.js have it natively.
 * A state machine may also bundle a polyfill, which installs itself on global objects.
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

/** The properties in which a polyfill installs itself, by their owner. They stay writable when built-ins are frozen. */
export const POLYFILLED = new Map<object, string>([
  [globalThis, 'Temporal'],
  [Intl, 'DateTimeFormat'],
  [Date.prototype, 'toTemporalInstant'],
]);

let originals: (readonly [owner: object, key: string, value: unknown])[] | undefined;

/**
 * Resets the `POLYFILLED` properties to the values that they had at the first call. Otherwise newly deployed code would
 * see the polyfill of the previous code on a running worker, but not on a worker that starts later.
 */
export function removePolyfill(): void {
  originals ??= Array.from(POLYFILLED, ([owner, key]) => [owner, key, Reflect.get(owner, key)]);
  for (const [owner, key, value] of originals) {
    if (owner === globalThis && value === undefined) Reflect.deleteProperty(owner, key);
    // The property is defined even if its value is undefined, because it cannot be added once its owner is frozen.
    else Object.defineProperty(owner, key, { value, writable: true, configurable: true });
  }
}
