/**
 * The worker thread in which `checkMachine` runs a state machine. Loading a state machine replaces globals, which must not
 * happen to the test's own thread.
 */
import './host.ts';
import { parentPort, workerData } from 'node:worker_threads';
import type { Handler, Handlers, Machine } from '../../typed/format/definition.ts';
import { compare } from './compare.ts';
import type { JsonSchema } from './from-schema.ts';
import { exactLoader, quickLoader } from './instance.ts';
import type { Description, InputSchemas, Setup, Trial } from './steps.ts';

function jsonSchemaOf({ schema }: Handler): JsonSchema | 'none' | 'unknown' {
  if (schema === null) return 'none';
  try {
    // Without this option, zod gives up on a whole schema for one date or bigint in it.
    const options = { target: 'draft-2020-12', libraryOptions: { unrepresentable: 'any' } };
    const { jsonSchema } = schema['~standard'] as { jsonSchema?: { input(options: object): JsonSchema } };
    return jsonSchema === undefined ? 'unknown' : structuredClone({ ...jsonSchema.input(options) });
  } catch {
    return 'unknown';
  }
}

const schemasOf = (handlers: Handlers): InputSchemas =>
  new Map(Object.entries(handlers).map(([name, handler]) => [name, jsonSchemaOf(handler)]));

const setup: Setup = workerData;
const exact = exactLoader(setup);
const module = await exact();
const quick = quickLoader(setup);
const { definition } = module as Partial<Machine>;
parentPort?.postMessage({
  typed: definition ? { commands: schemasOf(definition.commands), queries: schemasOf(definition.queries) } : null,
  canSnapshot: module().snapshot !== undefined,
} satisfies Description);
parentPort?.on('message', async ({ steps, isExact, only }: Trial) => {
  parentPort?.postMessage(await compare(steps, isExact ? exact : quick, only));
});
