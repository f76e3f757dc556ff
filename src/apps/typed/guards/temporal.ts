/** What the guards use of Node's own `Temporal`, which only some versions and builds have. */
interface NativeTemporal {
  readonly Now: object;
  readonly Instant: {
    readonly prototype: object;
    fromEpochMilliseconds(millis: number): { toZonedDateTimeISO(zone: unknown): Zoned };
  };
}

export type Zoned = Record<'toInstant' | 'toPlainDateTime' | 'toPlainDate' | 'toPlainTime', () => unknown>;

export const nativeTemporal = (): NativeTemporal | undefined => Reflect.get(globalThis, 'Temporal');
