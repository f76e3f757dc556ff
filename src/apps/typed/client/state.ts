/**
 * Reads the state of a typed state machine page by page, for inspection. This works for every typed machine, even one
 * that defines no queries.
 */

import { checkArgument, integer, optionsCheck, rule, withMethods } from '../../../base/options.ts';
import { CALL_RULES, type CallOptions, type LogService } from '../../../node/client/log-service.ts';
import { TYPED_QUERY } from '../format/calls.ts';
import { MAX_PAGE_ENTRIES, type StatePage, type StateRequest } from '../format/state.ts';
import { encodeValue } from '../values/index.ts';
import { ask } from './outcomes.ts';

/** Which page `readState` reads. */
export interface StateOptions extends CallOptions {
  /**
   * The part of the state to read, as a path like `accounts.ada.holds[0]`. Quote a key that contains a dot or a
   * bracket: `users["a@b.org"]`.
   * @defaultValue the whole state
   */
  readonly path?: string | undefined;
  /**
   * How many entries of the object, array or other container at `path` to skip. For a string or a byte array, how many
   * characters or bytes to skip.
   * @defaultValue 0
   */
  readonly from?: number;
  /**
   * The largest number of entries in the page, up to 10,000. A page of large entries has fewer.
   * @defaultValue 100
   */
  readonly limit?: number;
}

/** Matches one step of a path: `.field`, `[index]` or `["quoted key"]`. */
const STEP = /(?:^|\.)([^.[\]]+)|\[([^"\]]+)\]|\["((?:[^"\\]|\\["\\])*)"\]/gy;

const checkOptions = optionsCheck<StateOptions>({
  ...CALL_RULES,
  path: rule(
    'a path like accounts.ada.holds[0] or users["a@b.org"]',
    (path) => typeof path === 'string' && path.replace(STEP, '') === '',
  ),
  from: integer(0),
  limit: integer(1, MAX_PAGE_ENTRIES),
});

/** Encodes the query for the page that `options` describes. Throws BAD_OPTION if an option is invalid. */
export function stateQuery(options: StateOptions): Uint8Array {
  checkOptions(options);
  const { path = '', from = 0, limit = 100 } = options;
  const steps = Array.from(
    path.matchAll(STEP),
    ([, field, index, quoted = '']) => field ?? index ?? quoted.replaceAll(/\\(.)/g, '$1'),
  );
  return Buffer.concat([Uint8Array.of(TYPED_QUERY.state), encodeValue({ steps, from, limit } satisfies StateRequest)]);
}

/**
 * Reads a page of the live state, for inspection. `service` is a `Client` or a `WorkerNode`. Each page is linearizable,
 * but the state may change between pages. If entries are deleted between two reads, the remaining entries move up, so
 * the second read may miss some of them.
 * @example const { value, next } = await readState(client, { path: 'seats', limit: 20 });
 * @throws BAD_OPTION if nothing is at the path, or the machine is not typed. Also any error of `LogService.read`.
 */
export async function readState(service: LogService, options: StateOptions = {}): Promise<StatePage> {
  checkArgument('service', service, withMethods('a Client or a WorkerNode', 'read'));
  const query = stateQuery(options);
  const { path: _path, from: _from, limit: _limit, ...call } = options;
  return (await ask(service, 'state', query, call)) as StatePage;
}
