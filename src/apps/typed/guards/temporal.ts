/** Node's own `Temporal`, which only some versions and builds have, and the polyfills that install theirs. */

/** What the guards use of it. */
interface NativeTemporal {
  readonly Now: object;
  readonly Instant: {
    fromEpochMilliseconds(millis: number): { toZonedDateTimeISO(zone: unknown): Zoned };
  };
}

export type Zoned = Record<'toInstant' | 'toPlainDateTime' | 'toPlainDate' | 'toPlainTime', () => unknown>;

export const nativeTemporal = (): NativeTemporal | undefined => Reflect.get(globalThis, 'Temporal');

export function temporalPrototypes(ofClasses: RegExp): object[] {
  const temporal = nativeTemporal() ?? {};
  const names = Object.getOwnPropertyNames(temporal).filter((name) => ofClasses.test(name));
  return names.flatMap((name) => Reflect.get(temporal, name).prototype ?? []);
}

/** Where a polyfill installs itself. These properties are not frozen. */
export const POLYFILLED = new Map<object, string>([
  [globalThis, 'Temporal'],
  [Intl, 'DateTimeFormat'],
  [Date.prototype, 'toTemporalInstant'],
]);

let originals: (readonly [owner: object, key: string, value: unknown])[] | undefined;

/**
 * Puts back what was there at the first call. Otherwise deployed code would find the polyfill of the code before it, which a worker
 * that starts later does not.
 */
export function removePolyfill(): void {
  originals ??= Array.from(POLYFILLED, ([owner, key]) => [owner, key, Reflect.get(owner, key)]);
  for (const [owner, key, value] of originals) {
    if (owner === globalThis && value === undefined) Reflect.deleteProperty(owner, key);
    // Even if undefined, since nothing can be added to a frozen object.
    else Object.defineProperty(owner, key, { value, writable: true, configurable: true });
  }
}
