/** Tests the inputs that `checkMachine` draws from a JSON Schema, by validating them with the original Zod schema. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { z } from 'zod';
import { arbitraryOf, type JsonSchema } from '../../../src/apps/testing/check/from-schema.ts';
import { fc } from '../../harness/property.ts';

const Tree: z.ZodType = z.object({ children: z.array(z.lazy(() => Tree)) });
const SCALARS = [
  z.string().min(8),
  z.string().regex(/^[A-Z]\d+$/),
  z.email(),
  z.uuid(),
  z.url(),
  z.iso.datetime(),
  z.int().min(5000).max(6000),
  z.number().gt(0).lt(0.1),
  z.int().multipleOf(7).positive(),
  z.enum(['in', 'out']).nullable(),
];
const CONTAINERS = [
  Tree,
  z.json(),
  z.tuple([z.string(), z.int()]),
  z.record(z.string(), z.boolean()),
  z.array(z.int()).min(2).max(3),
  z.discriminatedUnion('kind', [z.object({ kind: z.literal(1) }), z.object({ kind: z.literal(2), note: z.string() })]),
  z.intersection(z.object({ left: z.int() }), z.object({ right: z.int().optional() })),
];

test('inputs drawn from a JSON Schema are valid, and a scalar has at most ten values', () => {
  for (const schema of [...SCALARS, ...CONTAINERS]) {
    const json = schema['~standard'].jsonSchema.input({ target: 'draft-2020-12' }) as JsonSchema;
    const drawn = fc.sample(arbitraryOf(json), { seed: 1 });
    for (const value of drawn) assert.ok(schema.safeParse(value).success, JSON.stringify([value, json]));
    if (SCALARS.includes(schema as never)) assert.ok(new Set(drawn).size <= 10);
  }
});
