/** The state machine of named logs, as an option of a worker: `machine: NAMED_LOGS`. */
export const NAMED_LOGS = {
  name: 'named logs',
  version: 5,
  // Made when asked for, because a client that is bundled to CommonJS has no URL.
  get module(): URL {
    return new URL('state/machine.js', import.meta.url);
  },
} as const;
