/**
 * What is special about the bundle of a typed state machine. Its results depend on two things outside its code: the runtime of
 * this package, and the source map, since errors name file and line. A last line brings both under its hash.
 */

import { createHash } from 'node:crypto';
import { basename } from 'node:path';
import type { MachineRuntime } from '../../../service.ts';
import { TYPED_QUERY } from '../format/calls.ts';
import { whileLoading } from './ambient.ts';

/**
 * Stands for all that src/apps/typed and the named logs within it do with a log entry. It changes whenever the same entries could
 * give other results, another digest or another snapshot. test/golden/machines has a history for it.
 */
export const RUNTIME_VERSION = 3;

const MARK = /^\/\/ typed runtime (\d+), lines \w+\n$/;

/** What a worker needs to bundle, load and deploy a typed state machine. It finds this by itself; programs have no use for it. */
export const MACHINE_RUNTIME: MachineRuntime = {
  claims: (text) => text.includes('defineMachine'),
  seal(text, map) {
    const { mappings, sources } = JSON.parse(map) as { mappings: string; sources: string[] };
    const lines = [mappings, ...sources.map((source) => basename(source))].join('\n');
    const hash = createHash('sha256').update(lines).digest('hex').slice(0, 32);
    return `${text}// typed runtime ${RUNTIME_VERSION}, lines ${hash}\n`;
  },
  async load(text, evaluate) {
    const version = MARK.exec(text.slice(text.lastIndexOf('\n', text.length - 2) + 1))?.[1];
    if (Number(version) === RUNTIME_VERSION) return await whileLoading(evaluate);
    throw new Error(
      `it was bundled for version ${version} of the typed runtime, and this scriptorium has version ${RUNTIME_VERSION}; run the scriptorium that bundled it`,
    );
  },
  trialQuery: Uint8Array.of(TYPED_QUERY.fit),
};
