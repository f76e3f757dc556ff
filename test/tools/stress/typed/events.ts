/** The events that the typed state machine of a stress run writes to its named log. */

export const EVENTS = 'stress-events';

/** What an event reports. `call` is the idempotency key of the call that caused the event. */
export type Happening =
  | { readonly kind: 'set'; readonly call: string; readonly timer: string; readonly millis: number }
  | { readonly kind: 'cancel'; readonly call: string; readonly timer: string; readonly wasPending: boolean }
  | { readonly kind: 'fired'; readonly timer: string };

/** An event in the log. `sequence` numbers the events from 1. `version` is the version of the code that wrote it. */
export type LoggedEvent = Happening & {
  readonly sequence: number;
  readonly version: number;
  readonly atMillis: number;
};
