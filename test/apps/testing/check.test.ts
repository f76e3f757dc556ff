/**
 * Tests that `checkMachine` passes a correct state machine, and finds each kind of planted bug with the shortest
 * sequence of steps.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { type CheckOptions, checkMachine, MachineCheckError } from '../../../src/testing.ts';
import { fc } from '../../harness/property.ts';
import { writeTree } from '../../harness/temporary.ts';
import shop from './machines/shop-1.ts';

const moduleOf = (text: string): URL => pathToFileURL(join(writeTree({ 'machine.ts': text }), 'machine.ts'));

/** The source of a typed machine. Its command `act` runs `body` once `open` was called; its query runs `peek`. */
const typed = ({ top = '', body = '', peek = '' }): string => `
  import { defineMachine, Refusal } from 'scriptorium/machine'; ${top}
  export default defineMachine({ name: 'faulty', state: () => ({ isOpen: false, value: 0 }),
    timers: (command) => ({ later: command((state) => { state.value = performance.now(); }),
      expire: command((state, _, { emit }) => emit('ledger', { cents: 5n })) }),
    commands: (command) => ({
      open: command((state) => { state.isOpen = true; }),
      act: command((state, _, context) => { if (!state.isOpen) throw new Refusal('SHUT'); ${body} }),
    }),
    queries: (query) => ({ peek: query((state) => { ${peek} }) }),
  });`;

/** The source of a byte-level counter. It runs `body` for the command `b`, and writes `saved` as its snapshot. */
const bytes = ({ body = '', saved = 'count' }): string => `
  export default () => { let count = 0; const text = (value) => Buffer.from(String(value));
    return { apply(command) { count++; if (command[0] === 98) { ${body} } }, read: () => text(count),
      snapshot: () => [text(${saved})], restore([piece]) { count = Number(Buffer.from(piece)); } }; };`;
const BYTE_INPUTS = { commands: ['a', 'b'], queries: [''] };

async function failureOf(text: string, options?: CheckOptions): Promise<MachineCheckError> {
  const failure = await checkMachine(moduleOf(text), options).catch((error: unknown) => error);
  assert.ok(failure instanceof MachineCheckError, `no fault was found: ${failure}`);
  return failure;
}

const OPEN = 'commands.open()';
const ACT = 'commands.act()';
const PEEK = 'queries.peek()';
const RESTART = 'restart from a snapshot';
const FAULTS = [
  {
    name: 'a counter in the module',
    text: typed({ top: 'let next = 0;', body: 'state.value = ++next;' }),
    kind: 'module-state',
    steps: [OPEN, ACT, RESTART, ACT],
  },
  {
    name: 'a query that leaves a trace',
    text: typed({ top: 'let seen = false;', body: 'return seen;', peek: 'seen = true;' }),
    kind: 'query-changes-state',
    length: 3,
  },
  {
    name: 'a query that writes to the state',
    text: typed({ peek: 'state.value++;' }),
    kind: 'query-changes-state',
    steps: [PEEK],
  },
  {
    name: "the host's clock in a timer",
    text: typed({ body: "context.after(5000, 'later');" }),
    kind: 'nondeterministic',
    length: 3,
    message: /performance\.now\(\)/,
  },
  {
    name: 'a timer that throws after ten years',
    text: typed({ body: "context.after(10 * 365 * 86_400_000, 'expire');" }),
    kind: 'failed-timer',
    length: 3,
    message: /expire: .*bigint/,
  },
  {
    name: 'an instance of a class in the state',
    text: typed({ top: 'class Price {}', body: 'state.value = new Price();' }),
    kind: 'snapshot',
    steps: [OPEN, ACT],
    message: /Price.*machine\.ts:8/,
  },
  {
    name: 'the clock in a byte-level state machine',
    text: bytes({ body: 'return text(new Date().getUTCFullYear());' }),
    kind: 'nondeterministic',
    steps: ["apply('b')"],
  },
  {
    name: 'randomness in a byte-level state machine',
    text: bytes({ body: 'count += Math.random();' }),
    kind: 'nondeterministic',
    steps: ["apply('b')", "read('')"],
  },
  {
    name: 'a snapshot that loses a part',
    text: bytes({ body: 'count += 0.5;', saved: 'Math.floor(count)' }),
    kind: 'snapshot',
    steps: ["apply('b')", "read('')"],
  },
];

for (const { name, text, kind, steps, length = steps?.length, message = /seed 1/ } of FAULTS)
  test(`checkMachine finds ${name}`, async () => {
    const failure = await failureOf(text, text.includes('defineMachine') ? {} : BYTE_INPUTS);
    assert.deepEqual([failure.kind, failure.steps.length], [kind, length], failure.message);
    if (steps !== undefined) assert.deepEqual(failure.steps, steps);
    assert.match(failure.message, message);
  });

test('checkMachine shrinks the inputs of an arbitrary', async () => {
  const text = typed({ body: 'if (_.cents >= 700) performance.now();' }).replace(
    'act: command(',
    "act: command({ '~standard': { validate: (value) => ({ value }) } }, ",
  );
  const act = fc.record({ cents: fc.nat(10_000), note: fc.string() });
  const { steps } = await failureOf(text, { commands: { act } });
  assert.deepEqual(steps, [OPEN, "commands.act({ cents: 700, note: '' })"]);
});

test('checkMachine passes a correct machine, and draws inputs that collide from its schemas', async () => {
  const { calls, snapshots } = await checkMachine(shop, { runs: 2 });
  const { returned, refused, ...others } = calls['commands.hold']!;
  assert.ok(returned > 3 && refused > 0, 'seats are held, taken, and free again when their timers have fired');
  assert.deepEqual([others, snapshots], [{ invalid: 0, failed: 0 }, true]);
});

test('checkMachine and the compiler refuse inputs that do not fit the machine', async () => {
  const commands = { hodl: [{ seat: 'A1', millis: 1 }] };
  // @ts-expect-error: there is no such command
  await assert.rejects(checkMachine(shop, { commands }), /commands\.hodl: the machine has no such name/);
  ({ commands: { hold: fc.record({ seat: fc.string(), millis: fc.nat() }) } }) satisfies CheckOptions<typeof shop>;
  // @ts-expect-error: a seat is no number
  ({ commands: { hold: fc.record({ seat: fc.nat(), millis: fc.nat() }) } }) satisfies CheckOptions<typeof shop>;
});

test('the seed determines the steps of checkMachine', async () => {
  const module = moduleOf(bytes({}));
  const check = (seed: number) => checkMachine(module, { ...BYTE_INPUTS, seed });
  const [one, again, other] = await Promise.all([check(7), check(7), check(8)]);
  assert.deepEqual(one, again);
  assert.notDeepEqual(one, other);
});

test('checkMachine fails if no command takes effect, even if that is allowed', async () => {
  const refused = await failureOf(typed({}), { commands: { open: [] }, allowUntested: ['commands.act'], runs: 1 });
  assert.equal(refused.kind, 'untested');
  assert.match(refused.message, /no command took effect.*commands\.act\(\) is refused with SHUT/s);
});

test('checkMachine fails if it has no valid input for a command', async () => {
  const picky = typed({}).replace(
    'act: command(',
    "act: command({ '~standard': { validate: () => ({ issues: [{ message: 'never' }] }) } }, ",
  );
  await assert.rejects(checkMachine(moduleOf(picky)), /commands\.act: its schema offers no JSON Schema/);
  const invalid = await failureOf(picky, { commands: { act: fc.nat() }, runs: 1 });
  assert.match(invalid.message, /commands\.act returned no result in \d+ calls: invalid input/);
});

test('checkMachine fails if one command is refused in every call, and names its refusals', async () => {
  const { kind, message } = await failureOf(typed({ body: "throw new Refusal('NO_HOLD');" }), { runs: 3 });
  assert.equal(kind, 'untested');
  assert.match(
    message,
    /commands\.act returned no result in \d+ calls: refused with SHUT \(\d+\), refused with NO_HOLD/,
  );
  assert.match(message, /\{ commands: \{ act: \[input, …\] \} \}.*\{ allowUntested: \['commands\.act'\] \}/s);
  assert.doesNotMatch(message, /commands\.open|queries\.peek/);
});

test('checkMachine fails if a command always throws, or a query is always refused', async () => {
  const { message } = await failureOf(typed({ body: 'null.x;', peek: "throw new Refusal('GONE');" }), { runs: 1 });
  assert.match(message, /commands\.act returned no result .* an error .*queries\.peek returned no result .* GONE/s);
});

test('checkMachine passes with an untested command that is allowed, and reports it', async () => {
  const module = moduleOf(typed({ body: "throw new Refusal('NO_HOLD');" }));
  const { untested } = await checkMachine(module, { allowUntested: ['commands.act', 'queries.peek'], runs: 1 });
  assert.deepEqual(untested, ['commands.act']);
  await assert.rejects(checkMachine(module, { allowUntested: ['commands.akt'] }), /calls no commands\.akt/);
});
