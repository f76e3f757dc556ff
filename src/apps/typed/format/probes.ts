/**
 * Chooses the probes for the dry run of a deploy. This code runs in the worker; runtime/probes.ts answers the probes
 * inside the state machine.
 *
 * A probe is a query that runs one handler on a copy of the state, and then undoes the handler's changes. The old and
 * the new code get the same probes. A probe that fails only with the new code reveals a bug.
 *
 * Most probes repeat a recent call. They leave out that call's idempotency key, because with the key the state machine
 * would return the stored outcome of the original call, and the handler would not run.
 */
import { crc32 } from 'node:zlib';
import type { Prober } from '../../../node/machine/code.ts';
import { DELIVER } from '../deliveries/format.ts';
import { decodeValue, encodeValue } from '../values/index.ts';
import {
  type Call,
  type CallOutcome,
  decodeCalls,
  decodeOutcomes,
  type MachineDescription,
  OUTCOME,
  TYPED_COMMAND,
  TYPED_QUERY,
} from './calls.ts';

/** The most probes for one handler, so that a frequently called handler does not crowd out the others. */
const PROBES_PER_NAME = 8;
/** The most inputs that are guessed for each query handler; see `guessesFrom`. */
const MAX_GUESSES = 32;

/**
 * The input of a `probe` query. If the handler does not throw, the probe's result is a boolean: true if the handler
 * returned something other than null or undefined.
 */
export interface Probe {
  readonly of: 'command' | 'query' | 'timer';
  readonly name: string;
  /** The handler's input, encoded in the value format. */
  readonly input: Uint8Array;
  readonly nowMillis: number;
}

/** Keeps the first `PROBES_PER_NAME` items of each name. */
export function fewOfEach<Item>(items: readonly Item[], nameOf: (item: Item) => string): Item[] {
  const counts = new Map<string, number>();
  return items.filter((item) => {
    const count = counts.get(nameOf(item)) ?? 0;
    counts.set(nameOf(item), count + 1);
    return count < PROBES_PER_NAME;
  });
}

const queryOf = (probe: Probe): Uint8Array => Buffer.concat([Uint8Array.of(TYPED_QUERY.probe), encodeValue(probe)]);

/**
 * Returns the queries with which the dry run checks the new code. The first query carries a summary of the old
 * machine's definition, which the new code compares with its own (runtime/definition-summary.ts). The other queries are
 * probes, made from recent calls and pending timers. Probes that already fail with the old code are left out.
 * @param recent The latest commands and queries. If null, only the first query is returned.
 * @param read Runs a query with the old code.
 */
export const probesFor: Prober['probesFor'] = async (recent, read) => {
  const ask = async (query: Uint8Array) => decodeOutcomes(await read(query), 1)[0] as CallOutcome;
  const definitionSummary = await ask(Uint8Array.of(TYPED_QUERY.definitionSummary));
  const probes: Uint8Array[] = [
    Buffer.concat([Uint8Array.of(TYPED_QUERY.checkDefinitionSummary), definitionSummary.value]),
  ];
  if (recent === null) return probes;
  const { nowMillis } = recent;
  const commands = lastCalls(recent.commands.flatMap(callsOfCommand));
  const timers = decodeValue((await ask(Uint8Array.of(TYPED_QUERY.timerProbes))).value) as Probe[];
  const made: Probe[] = [
    ...commands.map(({ name, input }): Probe => ({ of: 'command', name, input, nowMillis })),
    ...lastCalls(recent.queries.flatMap((query) => callsIn(query, TYPED_QUERY.query))).map(
      ({ name, input }): Probe => ({ of: 'query', name, input, nowMillis }),
    ),
    ...timers,
  ];
  for (const query of made.map(queryOf)) {
    const { status } = await ask(query);
    if (status === OUTCOME.returned || status === OUTCOME.refused) probes.push(query);
  }
  // `recent.queries` may be empty: queries are not in the log, so a worker that has just been restarted has seen none.
  // Therefore also guess inputs from recent commands, since queries tend to ask about the ids that commands have used.
  // For each query handler, keep the first guess for which it returns something other than null or undefined.
  const { queries } = decodeValue((await ask(Uint8Array.of(TYPED_QUERY.describe))).value) as MachineDescription;
  const guesses = guessesFrom(commands);
  for (const name of queries)
    for (const input of guesses) {
      const query = queryOf({ of: 'query', name, input, nowMillis });
      const { status, value } = await ask(query);
      if (status !== OUTCOME.returned || decodeValue(value) !== true) continue;
      probes.push(query);
      break;
    }
  return probes;
};

/**
 * Summarizes the `answer` to a probe or a command, so that the old and the new code can be compared. Each call in
 * `request` gives one item: the error message if its handler failed, and otherwise a checksum of its outcome.
 */
export const outcomesOf: Prober['outcomesOf'] = (request, answer) => {
  const count = request[0] === TYPED_QUERY.probe ? 1 : callsIn(request, TYPED_COMMAND.calls).length;
  if (count === 0 || answer.length === 0) return [];
  return decodeOutcomes(answer, count).map(({ status, value }) =>
    status === OUTCOME.failed
      ? { failure: String(decodeValue(value)), checksum: 0 }
      : { failure: null, checksum: status === OUTCOME.invalid ? status : crc32(value, status) },
  );
};

const lastCalls = (calls: readonly Call[]): Call[] => fewOfEach(calls.toReversed(), ({ name }) => name);

/** Decodes the calls that a client has made in a command, or that a delivery has brought. */
function callsOfCommand(request: Uint8Array): Call[] {
  if (request[0] !== TYPED_COMMAND.deliver) return callsIn(request, TYPED_COMMAND.calls);
  try {
    const { command, events } = DELIVER.decode(request);
    return events.map(({ input }) => ({ name: command, key: '', input }));
  } catch {
    return [];
  }
}

/** Decodes the calls of a request. Returns an empty list if the request is of another kind, or malformed. */
function callsIn(request: Uint8Array, kind: number): Call[] {
  try {
    return request[0] === kind ? decodeCalls(request) : [];
  } catch {
    return [];
  }
}

/**
 * Guesses inputs for queries. The guesses are `undefined`, one recent input of each command, and the string fields of
 * those inputs. Bare numbers are not guessed, because a large number could make a query run endlessly.
 */
function guessesFrom(commands: readonly Call[]): Uint8Array[] {
  const values = [...new Map(commands.map(({ name, input }) => [name, input])).values()].flatMap((input): unknown[] => {
    try {
      const value = decodeValue(input);
      if (typeof value === 'string') return [value];
      if (typeof value !== 'object' || value === null || Symbol.iterator in value) return [];
      return [...Object.values(value).filter((field) => typeof field === 'string'), value];
    } catch {
      return [];
    }
  });
  return [...new Set([undefined, ...values])].slice(0, MAX_GUESSES).map((value) => encodeValue(value));
}
