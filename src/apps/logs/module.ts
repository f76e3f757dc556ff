/** The state machine of named logs, as an option of a worker: `machine: NAMED_LOGS`. */
export const NAMED_LOGS = {
  name: 'named logs',
  version: 5,
  // A bundle in CommonJS has no URL. There, `startNode` takes the module of the installed package.
  get module(): URL {
    return new URL('state/machine.js', import.meta.url ?? 'file:///');
  },
} as const;
