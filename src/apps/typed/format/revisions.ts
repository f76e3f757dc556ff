/**
 * A caller must not run under rules that understand its call differently. No program can tell from the source whether
 * an edit does that, so the author says it, by giving the handler another `revision` (../client/code-check.ts).
 */
import type { CheckedDefinition } from './definition.ts';

export const DEFAULT_REVISION = 1;

export type HandlerKind = 'command' | 'query';

/** The revision of each command and query of one version of the code, by `handlerKey`. */
export type Revisions = ReadonlyMap<string, number>;

/** A command and a query may have the same name. */
export const handlerKey = (kind: HandlerKind, name: string): string => `${kind} ${name}`;

export function revisionsOf({ commands, queries }: Pick<CheckedDefinition, 'commands' | 'queries'>): Revisions {
  const revisions = new Map<string, number>();
  for (const [name, { revision }] of Object.entries(commands)) revisions.set(handlerKey('command', name), revision);
  for (const [name, { revision }] of Object.entries(queries)) revisions.set(handlerKey('query', name), revision);
  return revisions;
}
