/**
 * Decides which write commands clients may run on a worker's Redis server. A command is "exact" if replaying its
 * effects later gives the same data as on the primary. Which commands are exact depends on the product (Redis or
 * Valkey) and its version. table.ts classifies the commands, and this file selects the rows that apply to one server.
 */

import { covers } from '../process/capabilities.ts';
import type { Control } from '../process/control.ts';
import { EXACT, GUARDED, type Guard, namesIn, REFUSED, type Since, UNKNOWN_REASON } from './table.ts';

export interface Policy {
  /** The workarounds that the worker must apply for this server. */
  readonly guards: ReadonlySet<Guard>;
  /** For each command that no client may run, the reason. */
  readonly refused: ReadonlyMap<string, string>;
}

/** One command in the reply to `COMMAND`. Its subcommands are at position SUBCOMMANDS. */
type CommandInfo = readonly [name: string, arity: number, flags: readonly string[], ...rest: unknown[]];
const SUBCOMMANDS = 9;

/**
 * Asks a server for its write commands, and returns the policy for that server.
 * @param capabilities - The server's product and version, in a text such as `redis=7.2 databases=16`.
 * @param allowed - Commands that the operator accepts although they may be replicated inexactly. Names that the server
 * does not know are ignored.
 */
export async function policyOf(control: Control, capabilities: string, allowed: readonly string[]): Promise<Policy> {
  const writes = writesIn((await control.call('COMMAND')) as readonly CommandInfo[]);
  return policyFor(capabilities, writes, allowed);
}

export function policyFor(capabilities: string, writes: readonly string[], allowed: readonly string[]): Policy {
  // `valkey=0` matches any version of Valkey. Test for Valkey rather than Redis, because Valkey also reports a Redis
  // version: the one from which it was forked.
  const product = covers(capabilities, 'valkey=0') ? 'valkey' : 'redis';
  const applies = ({ since }: { readonly since: Since }): boolean =>
    since[product] !== undefined && covers(capabilities, `${product}=${since[product]}`);
  const accepted = new Set([...EXACT, ...GUARDED].filter(applies).flatMap(namesIn));
  for (const name of allowed) accepted.add(name.toLowerCase());
  const reasonFor = (name: string): string =>
    REFUSED.find((row) => applies(row) && namesIn(row).includes(name))?.reason ?? UNKNOWN_REASON;
  const refused = writes.filter((name) => !accepted.has(name)).sort();
  return {
    guards: new Set(GUARDED.filter(applies).map(({ guard }) => guard)),
    refused: new Map(refused.map((name) => [name, reasonFor(name)])),
  };
}

function writesIn(commands: readonly CommandInfo[]): readonly string[] {
  return commands.flatMap((info) => [
    ...(info[2].includes('write') ? [info[0].toLowerCase()] : []),
    ...writesIn(info[SUBCOMMANDS] as readonly CommandInfo[]),
  ]);
}
