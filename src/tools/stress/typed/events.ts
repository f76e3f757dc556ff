/** What the typed state machine of a stress run writes to its named log. */

export const EVENTS = 'stress-events';

/** `call`: the idempotency key. */
export type Happening =
  | { readonly kind: 'set'; readonly call: string; readonly timer: string; readonly millis: number }
  | { readonly kind: 'cancel'; readonly call: string; readonly timer: string; readonly wasPending: boolean }
  | { readonly kind: 'fired'; readonly timer: string };

/** `sequence` counts from 1. `version`: of the code that ran. */
export type LoggedEvent = Happening & {
  readonly sequence: number;
  readonly version: number;
  readonly atMillis: number;
};
