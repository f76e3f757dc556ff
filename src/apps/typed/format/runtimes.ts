/**
 * The first version of the typed runtime (../runtime/bundle.ts) that has each feature. A machine that runs with an older
 * version must behave as that version did.
 */
export const RUNTIME_WITH = {
  /** `context.log` and trace contexts. */
  telemetry: 5,
  /** The table of idempotency keys that has windows and scopes (../keys/table.ts). */
  keyWindows: 5,
  /** The history of the code (../runtime/code-history.ts). */
  codeHistory: 5,
  /** A call is refused if its schema would drop fields of its input (../runtime/dropped-fields.ts). */
  wholeInputs: 5,
  /** Printing to the console cannot change what a command computes (../guards/console.ts). */
  shieldedConsole: 5,
  /** A limit on the number of timers. */
  timerLimit: 5,
  /** More kept states and more recorded runs, which snapshots hold compressed (../rollback/kept-states.ts). */
  longRollbacks: 5,
  /** Version 6 of the named logs. */
  logsVersion6: 5,
  /** A snapshot format that can be written from a frozen state. */
  freezing: 5,
  /** The commands of deliveries (../deliveries/format.ts). */
  deliveries: 5,
  /** Version 7 of the named logs, in which readers hold their logs. */
  logsVersion7: 6,
  /** The commands `place` and `evictKeys` (../../placement/format.ts). */
  placement: 6,
  /** The command `deliverTraced` (../deliveries/format.ts). */
  tracedDeliveries: 6,
} as const;
