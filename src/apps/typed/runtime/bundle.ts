/**
 * What is special about the bundle of a typed state machine. Its results depend on the runtime of this package, so a last
 * line names the version of that. A newer package makes another bundle of the same source, and an ordinary deploy then
 * changes the runtime, at one log entry.
 */

import type { MachineRuntime } from '../../../node/machine/code.ts';
import { TYPED_QUERY } from '../format/calls.ts';
import { outcomesOf, probesFor } from '../format/probes.ts';
import { whileLoading } from './determinism.ts';

/**
 * Stands for all that src/apps/typed and the named logs within it do with a log entry. It changes whenever the same entries could
 * give other results, another digest or another snapshot. test/golden/machines has a history for it.
 */
export const RUNTIME_VERSION = 4;
/**
 * Bundles from this version on still run, and answer as they always did: whatever has changed since must depend on
 * `Parts.runtime`. It stays at or below the version of the last release, whose clusters could otherwise not be upgraded.
 */
export const OLDEST_RUNTIME_VERSION = 4;

const MARK = /^\/\/ typed runtime (\d+)/;
const markOf = (version: number): string => `// typed runtime ${version}\n`;

let loaded = RUNTIME_VERSION;

/** The version of the last bundle that this thread has loaded. Its state machine is made before another is loaded. */
export const loadedVersion = (): number => loaded;

/** Throws unless this package has that version of the runtime. `what` begins the message. */
export function checkRuntime(version: number, what: string): void {
  if (version >= OLDEST_RUNTIME_VERSION && version <= RUNTIME_VERSION) return;
  const known = `this scriptorium has versions ${OLDEST_RUNTIME_VERSION} to ${RUNTIME_VERSION}`;
  throw new Error(
    `${what} version ${version} of the typed runtime, and ${known}; run one that has it, and skip no release in an upgrade`,
  );
}

/** What a worker needs to bundle, load and deploy a typed state machine. It finds this by itself; programs have no use for it. */
export const MACHINE_RUNTIME: MachineRuntime = {
  recognizes: (text) => text.includes('defineMachine'),
  seal: (text) => text + markOf(RUNTIME_VERSION),
  earlierSeals: (sealed) =>
    Array.from(
      { length: RUNTIME_VERSION - OLDEST_RUNTIME_VERSION },
      (_, at) => sealed.slice(0, -markOf(RUNTIME_VERSION).length) + markOf(OLDEST_RUNTIME_VERSION + at),
    ),
  async load(text, evaluate) {
    const version = Number(MARK.exec(text.slice(text.lastIndexOf('\n', text.length - 2) + 1))?.[1]);
    checkRuntime(version, 'it was bundled for');
    loaded = version;
    return await whileLoading(text, evaluate);
  },
  dryRunQuery: Uint8Array.of(TYPED_QUERY.fit),
  probesFor,
  outcomesOf,
};
