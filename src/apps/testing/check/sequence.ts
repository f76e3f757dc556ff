/** Draws the steps of a check. */
import { types } from 'node:util';
import { nearest, ScriptoriumError } from '../../../service.ts';
import { encodeCalls, TYPED_COMMAND, TYPED_QUERY } from '../../typed/format/calls.ts';
import { encodeValue } from '../../typed/values/index.ts';
import type { Chance } from './chance.ts';
import { drawFrom } from './from-schema.ts';
import { show } from './show.ts';
import type { Description, InputSchemas, Step } from './steps.ts';

/** Examples to pick from, or a function that draws one. An empty list leaves the command or query out. */
export type Inputs<Input> = readonly Input[] | ((chance: Chance) => Input);

type Section = 'commands' | 'queries';

/** Draws calls of one command or query. */
interface Source {
  readonly name: string;
  draw(chance: Chance): { readonly bytes: Uint8Array; readonly text: string };
}

export type Sources = Readonly<Record<Section, readonly Source[]>> & { readonly canSnapshot: boolean };

const DAY_MILLIS = 86_400_000;
const ADVANCES_MILLIS = [1, 1, 10, 1000, 1000, 60_000, 3_600_000, DAY_MILLIS, 400 * DAY_MILLIS];
/** Of the steps. The rest are commands. */
const SHARES = { restart: 0.02, advance: 0.1, query: 0.25 };

/** Throws BAD_OPTION if inputs are missing, or are for a name that the machine does not have. */
export function sourcesOf({ typed, canSnapshot }: Description, given: Partial<Record<Section, unknown>>): Sources {
  const of = (section: Section): Source[] =>
    typed === null ? byteSources(section, given[section]) : typedSources(section, typed[section], given[section]);
  const sources = { commands: of('commands'), queries: of('queries'), canSnapshot };
  if (sources.commands.length === 0) throw badOption('commands', 'there are none to run; give examples or a function');
  return sources;
}

export function drawSteps(sources: Sources, length: number, chance: Chance): Step[] {
  // Faults hide behind commands that undo each other, so each run leaves some out.
  const some = sources.commands.filter(() => chance.random() < 0.8);
  const commands = some.length > 0 ? some : sources.commands;
  const query = (source: Source, isForAll: boolean): Step => {
    return { kind: 'query', name: source.name, isForAll, ...source.draw(chance) };
  };
  const steps = Array.from({ length }, (_, position): Step => {
    const index = position + 1;
    let lot = chance.random();
    const restarts = lot < SHARES.restart || position === Math.ceil(length / 2);
    if (restarts && sources.canSnapshot) return { kind: 'restart', text: 'restart from a snapshot' };
    lot -= SHARES.restart;
    if (lot < SHARES.advance) {
      const millis = chance.pick(ADVANCES_MILLIS);
      return { kind: 'advance', millis, index, text: `clock.advance(${millis})` };
    }
    lot -= SHARES.advance;
    if (lot < SHARES.query && sources.queries.length > 0)
      return query(chance.pick(sources.queries), chance.random() < 0.5);
    const source = chance.pick(commands);
    return { kind: 'command', name: source.name, index, ...source.draw(chance) };
  });
  const asked = sources.queries.map((source) => query(source, true));
  // So that timers fire which were set late in the run, or for years ahead.
  const millis = 3660 * DAY_MILLIS;
  return [...steps, ...asked, { kind: 'advance', millis, index: length + 1, text: `clock.advance(${millis})` }];
}

function byteSources(section: Section, given: unknown): Source[] {
  const input = given === undefined ? null : drawerOf(section, given);
  if (input === null) return [];
  const draw: Source['draw'] = (chance) => {
    const value = input(chance);
    if (typeof value !== 'string' && !types.isUint8Array(value))
      throw badOption(section, `${show(value)} is not allowed; a state machine of bytes takes bytes or a string`);
    const bytes = new Uint8Array(typeof value === 'string' ? Buffer.from(value) : value);
    return { bytes, text: `${section === 'commands' ? 'apply' : 'read'}(${show(bytes)})` };
  };
  return [{ name: section, draw }];
}

function typedSources(section: Section, schemas: InputSchemas, given: unknown = {}): Source[] {
  if (typeof given !== 'object' || given === null || Array.isArray(given))
    throw badOption(section, 'give an object with the inputs for each name');
  const inputs = new Map<string, unknown>(Object.entries(given));
  for (const name of inputs.keys())
    if (!schemas.has(name))
      throw badOption(`${section}.${name}`, `the machine has no such name${nearest(name, [...schemas.keys()])}`);
  const kind = section === 'commands' ? TYPED_COMMAND.calls : TYPED_QUERY.query;
  return [...schemas].flatMap(([name, schema]) => {
    const path = `${section}.${name}`;
    let input: ((chance: Chance) => unknown) | null;
    if (inputs.get(name) !== undefined) input = drawerOf(path, inputs.get(name));
    else if (schema !== 'unknown') input = (chance) => (schema === 'none' ? undefined : drawFrom(schema, chance));
    else throw badOption(path, 'its schema offers no JSON Schema to draw inputs from; give examples or a function');
    if (input === null) return [];
    const draw: Source['draw'] = (chance) => {
      const value = input(chance);
      const bytes = new Uint8Array(encodeCalls(kind, [{ name, key: '', input: encodeValue(value) }]));
      return { bytes, text: `${path}(${value === undefined ? '' : show(value)})` };
    };
    return [{ name: path, draw }];
  });
}

/** Null for an empty list. */
function drawerOf(path: string, inputs: unknown): ((chance: Chance) => unknown) | null {
  if (typeof inputs === 'function') return (chance) => inputs(chance);
  if (!Array.isArray(inputs)) throw badOption(path, 'give a list of examples, or a function that draws an input');
  return inputs.length === 0 ? null : (chance) => chance.pick(inputs);
}

const badOption = (path: string, why: string): ScriptoriumError =>
  new ScriptoriumError('BAD_OPTION', `${path}: ${why}`);
