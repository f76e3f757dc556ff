/**
 * What is special about the bundle of a typed state machine. Its results depend on two things outside its code: the runtime of
 * this package, and the source map, since errors name file and line. A last line brings both under its hash.
 */
import { basename } from 'node:path';
import { hashOf } from '../code.ts';

/**
 * Stands for all that src/apps/typed and the named logs within it do with a log entry. It changes whenever the same entries could
 * give other results, another digest or another snapshot. test/golden/machines has a history for it.
 */
export const RUNTIME_VERSION = 1;

const MARK = /^\/\/ typed runtime (\d+), lines \w+\n$/;

/** Returns the text of any other bundle as it is. */
export function markIfTyped(text: string, map: string): string {
  if (!text.includes('require("scriptorium/machine")') || !text.includes('defineMachine')) return text;
  const { mappings, sources } = JSON.parse(map) as { mappings: string; sources: string[] };
  const lines = hashOf([mappings, ...sources.map((source) => basename(source))].join('\n'));
  return `${text}// typed runtime ${RUNTIME_VERSION}, lines ${lines}\n`;
}

/** Throws if the bundle was made for another version of the runtime, which might answer otherwise. */
export function isTyped(text: string): boolean {
  const version = MARK.exec(text.slice(text.lastIndexOf('\n', text.length - 2) + 1))?.[1];
  if (version === undefined || Number(version) === RUNTIME_VERSION) return version !== undefined;
  throw new Error(
    `it was bundled for version ${version} of the typed runtime, and this scriptorium has version ${RUNTIME_VERSION}; run the scriptorium that bundled it`,
  );
}
