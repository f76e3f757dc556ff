/**
 * Named logs: many small logs inside one replicated log, with consumer groups, retention and HTTP streams.
 *
 * Clients batch operations, such as appends, into commands. A state machine applies them on every worker. It keeps only
 * the newest records of each log (the tail) in memory. The leader flushes older records to data blobs on the scribes,
 * and the state machine remembers where they are (the extents). docs/internals/log-storage.md explains this in full.
 *
 * - client/ is the library for applications. Start with named-logs.ts.
 * - format/ has the binary formats that the other folders share. Start with operations.ts.
 * - state/ is the state machine, which is deterministic and does no I/O. Start with machine.ts.
 * - server/ runs beside the state machine on each worker, and does the waiting and the I/O. Start with server.ts.
 */

import { LOGS_VERSION, OLDEST_LOGS_VERSION } from './format/versions.ts';

/** The state machine of named logs, as an option of a worker: `machine: NAMED_LOGS`. */
export const NAMED_LOGS = {
  name: 'named logs',
  version: LOGS_VERSION,
  oldestVersion: OLDEST_LOGS_VERSION,
  // `import.meta.url` is undefined if the application was bundled as CommonJS. The URL is then only a placeholder, and
  // `startNode` loads the module from the installed package.
  get module(): URL {
    return new URL('state/machine.js', import.meta.url ?? 'file:///');
  },
} as const;
