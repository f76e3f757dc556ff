/** The state machine of named logs, as an option of a worker: `machine: NAMED_LOGS`. */
export const NAMED_LOGS = {
  name: 'named logs',
  version: 1,
  module: new URL('machine.js', import.meta.url),
} as const;
