/** Lists a state machine's commands and queries with their JSON Schemas, from which `checkMachine` generates inputs. */
import type { StateMachine } from '../../../node/machine/contract.ts';
import type { Handler, Handlers, Machine } from '../../typed/format/definition.ts';
import type { JsonSchema } from './from-schema.ts';
import type { Description, InputSchemas } from './steps.ts';

function jsonSchemaOf({ schema }: Handler): JsonSchema | 'none' | 'unknown' {
  if (schema === null) return 'none';
  try {
    // By default, zod refuses to convert a schema that contains a date or a bigint. `unrepresentable` turns that off.
    const options = { target: 'draft-2020-12', libraryOptions: { unrepresentable: 'any' } };
    const { jsonSchema } = schema['~standard'] as { jsonSchema?: { input(options: object): JsonSchema } };
    return jsonSchema === undefined ? 'unknown' : structuredClone({ ...jsonSchema.input(options) });
  } catch {
    return 'unknown';
  }
}

const schemasOf = (handlers: Handlers): InputSchemas =>
  new Map(Object.entries(handlers).map(([name, handler]) => [name, jsonSchemaOf(handler)]));

export function describe(module: () => StateMachine): Description {
  const { definition } = module as Partial<Machine>;
  return {
    typed: definition ? { commands: schemasOf(definition.commands), queries: schemasOf(definition.queries) } : null,
    canSnapshot: module().snapshot !== undefined,
  };
}
