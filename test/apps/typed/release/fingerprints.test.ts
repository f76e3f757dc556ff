/** Tests which handlers count as changed after an edit. Each case names the edit, and exactly the changed handlers. */
import assert from 'node:assert/strict';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { type Fingerprints, fingerprintOf } from '../../../../src/apps/typed/format/fingerprints.ts';
import { fingerprintsOf } from '../../../../src/apps/typed/release/fingerprints.ts';
import { bundleModule } from '../../../../src/node/machine/bundle.ts';
import { ROOT } from '../../../harness/root.ts';
import { temporaryDirectory } from '../../../harness/temporary.ts';

type Edit = readonly [what: string, find: string | RegExp, replace: string, changed: string];

/** Lists the changed handlers. `*` stands for the handlers whose names the source does not show. */
function changedBetween(one: Fingerprints, other: Fingerprints): string {
  const changedOf = (kind: 'command' | 'query'): string[] =>
    [...new Set([...one[kind].named.keys(), ...other[kind].named.keys(), '*'])].filter(
      (name) => fingerprintOf(one, kind, name) !== fingerprintOf(other, kind, name),
    );
  return [...changedOf('command'), ...changedOf('query')].join(' ');
}

function edited(text: string, find: string | RegExp, replace: string): string {
  const result = text.replace(find, replace);
  assert.notEqual(result, text, 'the edit applies');
  return result;
}

function testEdits(text: string, edits: readonly Edit[]): void {
  const before = fingerprintsOf({ text });
  for (const [what, find, replace, changed] of edits)
    test(`${what} changes ${changed || 'nothing'}`, () =>
      assert.equal(changedBetween(before, fingerprintsOf({ text: edited(text, find, replace) })), changed));
}

const SHOP = `
import { createHash } from 'node:crypto';
const Order = object({ user: text });
const LIMIT = 10, OTHER = 1;
let fee = 1;
function setFee(next) { fee = next; }
setFee(2);
const prices = new Map();
prices.set('tea', 3);
const rules = { tea: { max: 1 } };
for (const rule of Object.values(rules)) rule.max += 1;
const taxes = {};
const fill = (table, rate) => { table.vat = rate; return rate; };
const filled = fill(taxes, 19);
class Cart { total(count) { return count * fee; } }
function isOver(count) { return count > LIMIT; }
export default defineMachine({
  name: 'shop', version: 1,
  settings: object({ currency: text, greeting: optional(text) }),
  state: () => ({ stock: 100 }),
  events: { sold: object({ item: text }), audit: object({ who: text }) },
  timers: (command) => ({ expire: command(text, (state) => { state.stock++; }), sweep: command(() => 'swept') }),
  commands: (command) => {
    const bonus = 5;
    return {
      order: command(Order, (state, input, { emit }) => { emit('sold', input); return isOver(state.stock); }),
      hold: command(Order, (state, { user }, context) => context.after(1000, 'expire', user)),
      later: command(text, (state, name, context) => context.after(1000, name)),
      price: command(text, (state, item) => prices.get(item) + rules[item].max + taxes.vat),
      total: command(count, (state, count) => new Cart().total(count) + bonus),
      pay: command((state, _, { settings }) => settings.currency + createHash('md5').digest()),
    };
  },
  queries: (query) => ({
    stock: query(({ stock }, page) => stock + page.after),
    greet: query((state, _, context) => context.settings.greeting),
    config: query((state, _, { settings }) => ({ ...settings })),
  }),
});`;

describe('in a machine,', () => {
  // `later` sets a timer whose name is computed, so it reaches every timer and command.
  testEdits(SHOP, [
    ['a new layout', /, /g, ',\n  /* comment */ ', ''],
    ['another kind of quotes', "'tea'", '"tea"', ''],
    ['renaming a constant', /LIMIT/g, 'LIMIT2', ''],
    [
      'renaming a parameter',
      "{ user }, context) => context.after(1000, 'expire', user)",
      "{ user: who }, c) => c.after(1000, 'expire', who)",
      '',
    ],
    ['an unused constant beside a used one', 'OTHER = 1', 'OTHER = 2', ''],
    ['another import from the same module', '{ createHash }', '{ hash, createHash }', ''],
    ['a migration', 'version: 1,', 'version: 2, migrations: { 2: (old) => old },', ''],
    ['the schema of an event that nobody emits', 'who: text', 'who: count', ''],
    ['a new query', 'stock: query', 'one: query(() => 1), stock: query', 'one'],
    ['a shared schema', 'user: text', 'user: text, quantity: count', 'order hold later'],
    ['a constant behind a helper', 'LIMIT = 10', 'LIMIT = 11', 'order later'],
    ['the name of a field', 'state.stock);', 'state.stocks);', 'order later'],
    ['a variable that a called function assigns', 'setFee(2)', 'setFee(3)', 'later total'],
    ['a method of a class', 'count * fee', 'count + fee', 'later total'],
    ['swapping two variables', 'count * fee', 'fee * count', 'later total'],
    ['a constant of the function `commands`', 'bonus = 5', 'bonus = 6', 'later total'],
    ['a statement that fills a map', "'tea', 3", "'tea', 4", 'later price'],
    ['a loop that changes the parts of an object', 'max += 1', 'max += 2', 'later price'],
    ['a declaration whose call fills its argument', 'taxes, 19', 'taxes, 7', 'later price'],
    ['another imported function', '{ createHash }', '{ createHmac as createHash }', 'later pay'],
    ['a timer', 'state.stock++', 'state.stock--', 'hold later'],
    ['a timer that no command names', "'swept'", "'done'", 'later'],
    ['the schema of an emitted event', 'item: text', 'item: count', 'order later'],
    ['the schema of one setting', 'optional(text)', 'text', 'greet config'],
  ]);

  test('a changed setting changes only the handlers that may read it', () => {
    const withSettings = (settings: object) => fingerprintsOf({ text: SHOP, settings: JSON.stringify(settings) });
    const before = withSettings({ currency: 'EUR' });
    assert.equal(changedBetween(before, withSettings({ currency: 'EUR', greeting: 'hi' })), 'greet config');
    assert.equal(changedBetween(before, withSettings({ currency: 'USD' })), 'later pay config');
  });
});

describe('with handlers from factories,', () => {
  testEdits(
    `
const cart = (command, max) => ({ add: command(() => max), clear: command(() => 'cleared') });
const billing = { commands(command) { return { bill: command(() => 'billed') }; } };
const generated = (command) => Object.fromEntries(['a', 'b'].map((name) => [name, command(() => name)]));
const commands = (command) => ({
  first: command(() => 'first'),
  ...generated(command),
  ...cart(command, 5),
  ...billing.commands(command),
});
const make = (step) => defineMachine({ name: 'shop', commands, queries: (query) => ({ next: query(() => step) }) });
export default make(1);`,
    [
      ['one handler of a factory', "'cleared'", "'empty'", 'clear'],
      ['an argument of a factory', 'command, 5', 'command, 6', 'add clear'],
      ['a handler that a method makes', "'billed'", "'paid'", 'bill'],
      ['a handler beside generated ones', "'first')", "'1st')", 'first'],
      ['code that generates names, and may replace an earlier one,', "'a', 'b'", "'a', 'first'", 'first *'],
      ['an argument of the function that defines the machine', 'make(1)', 'make(2)', 'first add clear bill * next'],
    ],
  );
});

describe('with objects and classes that are filled while the module loads,', () => {
  testEdits(
    `
const schemas = { order: object({ user: text }), refill: object({ count }), nested: { deep: 1, other: 2 } };
const LIMITS = Object.freeze({ low: 1, high: 9 });
const scaled = { factor: 2, of(count) { return count * this.factor; } };
const patched = { first: 1, second: 2 };
patched.first = patched.second;
var Plan = class _Plan { static all = new Map(); constructor(name, price) { _Plan.all.set(name, price); } };
class Trial extends Plan { constructor(days) { super('trial', days); } }
const FREE = new Plan('free', 0), TRIAL = new Trial(30);
class Tax { static all = []; static of(rate) { this.all.push(rate); return rate; } }
const VAT = Tax.of(19);
const zones = [];
const shipping = { declare(zone) { zones.push(zone); } };
shipping.declare('EU');
const { enrol, isEnrolled } = makeRegistry();
enrol('ada');
export default defineMachine({ name: 'shop', commands: (command) => ({
  order: command(schemas.order, () => LIMITS.low + schemas.nested.deep),
  refill: command(schemas.refill, () => LIMITS.high),
  limits: command(() => ({ ...LIMITS })),
  scale: command(() => scaled.of(1)),
  patch: command(() => patched.first),
  plan: command(() => Plan.all.size),
  tax: command(() => Tax.all.length),
  ship: command(() => zones.length),
  member: command(() => isEnrolled('ada')),
}) });`,
    [
      ['one field of a constant object', 'user: text', 'user: text, count', 'order'],
      ['a nested field', 'deep: 1', 'deep: 2', 'order'],
      ['a nested field that nobody uses', 'other: 2', 'other: 3', ''],
      ['one field of a frozen object', 'high: 9', 'high: 8', 'refill limits'],
      ['a field that a method reaches through `this`', 'factor: 2', 'factor: 3', 'scale'],
      ['a field that is copied into another', 'second: 2', 'second: 3', 'patch'],
      ['an instance that registers itself', "'free', 0", "'free', 1", 'plan'],
      ['an instance that its base class registers', 'Trial(30)', 'Trial(14)', 'plan'],
      ['a call of a static method that fills its class', 'of(19)', 'of(7)', 'tax'],
      ['a call of a method that fills another variable', "'EU'", "'US'", 'ship'],
      ['a call of a function that a factory has made', "enrol('ada')", "enrol('bob')", 'member'],
    ],
  );
});

describe('with a definition that cannot be found,', () => {
  testEdits(`const define = defineMachine; const unused = 1; export default define({ name: 'shop' });`, [
    ['any edit', 'unused = 1', 'unused = 2', '* *'],
    ['a new layout', /; /g, ';\n\n', ''],
  ]);
});

describe('in a real bundle,', () => {
  const root = temporaryDirectory();
  symlinkSync(join(ROOT, 'node_modules'), join(root, 'node_modules'));
  let releases = 0;
  async function bundled(files: Readonly<Record<string, string>>): Promise<Fingerprints> {
    const folder = join(root, `release-${++releases}`);
    mkdirSync(folder);
    for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);
    return fingerprintsOf(await bundleModule(pathToFileURL(join(folder, Object.keys(files)[0]!))));
  }
  const shop = (imports: string, order: string): string => `
    import { defineMachine } from 'scriptorium/machine';
    ${imports}
    const Order = s.object({ user: s.string()${order} });
    const Refill = s.object({ count: s.number() });
    const scale = (input) => input.count * 2;
    export default defineMachine({ name: 'shop', state: () => ({ stock: 100 }), commands: (command) => ({
      order: command(Order, (state) => state.stock--),
      refill: command(Refill, (state, input) => (state.stock += scale(input))),
    }) });`;
  const libraries = ["import { z as s } from 'zod';", "import * as s from 'zod';", "import * as s from 'valibot';"];

  for (const imports of libraries)
    test(`a new field with new imports changes only its command, after ${imports}`, async () => {
      // The names in other.mjs make esbuild rename those of the machine's module.
      const other =
        'const scale = [s.boolean()], Refill = s.array(scale[0]), input = Refill; export { input as Tags };';
      const after = await bundled({
        'shop.mjs': shop(`${imports} import { Tags } from './other.mjs';`, ', tags: Tags, seen: s.set(s.date())'),
        'other.mjs': imports + other,
      });
      assert.equal(changedBetween(await bundled({ 'shop.mjs': shop(imports, '') }), after), 'order');
    });

  test('version 2 of the tutorial changes only `hold`, as the tutorial says', async () => {
    const of = async (file: string) =>
      fingerprintsOf(await bundleModule(pathToFileURL(join(ROOT, 'examples/seats', file))));
    assert.equal(changedBetween(await of('seats.ts'), await of('version-2/seats.ts')), 'hold');
  });

  test('a setup module that configures a CommonJS library changes the users of that library', async () => {
    const withDigits = (setup: string, source: string) => (digits: number) =>
      bundled({
        'shop.mjs': `import { defineMachine } from 'scriptorium/machine'; import './${setup}'; import Big from './big.cjs';
          export default defineMachine({ name: 'shop', state: () => ({}), commands: (command) => ({
            round: command(() => Big.round(1.5)), none: command(() => 0) }) });`,
        [setup]: `${source} Big.DP = ${digits};`,
        'big.cjs': 'const Big = { round: (value) => value.toFixed(Big.DP) }; module.exports = Big;',
      });
    for (const of of [
      withDigits('setup.mjs', "import Big from './big.cjs';"),
      withDigits('setup.cjs', "const Big = require('./big.cjs');"),
    ])
      assert.equal(changedBetween(await of(2), await of(3)), 'round');
  });

  test('in the CommonJS that tsc makes, each export of a module counts on its own', async () => {
    const head = `"use strict"; Object.defineProperty(exports, "__esModule", { value: true });`;
    const files = {
      'shop.cjs': `${head} const machine_1 = require('scriptorium/machine'); const rules_1 = require('./rules.cjs');
        const schemas_1 = require('./schemas.cjs'); const stock_1 = require('./stock.cjs');
        (0, rules_1.setFee)(2);
        exports.default = (0, machine_1.defineMachine)({ name: 'shop', state: () => ({}), commands: (command) => ({
          fee: command(() => (0, rules_1.feeOf)()), ...(0, stock_1.more)(command),
          order: command(schemas_1.Order, () => schemas_1.prices.get('tea')), refill: command(schemas_1.Refill, () => 0),
        }) });`,
      'schemas.cjs': `${head} exports.Refill = exports.Order = exports.prices = void 0; const v = require('valibot');
        exports.prices = new Map(); exports.prices.set('tea', 3);
        exports.Order = v.object({ user: v.string() }); exports.Refill = v.object({ count: v.number() });`,
      'rules.cjs': `${head} exports.setFee = setFee; exports.feeOf = feeOf; let fee = 1;
        function setFee(next) { fee = next; } function feeOf() { return fee; }`,
      'stock.cjs': `${head} exports.more = void 0;
        const more = (command) => ({ up: command(() => 'up'), down: command(() => 'down') }); exports.more = more;`,
    };
    const before = await bundled(files);
    for (const [file, find, replace, changed] of [
      ['schemas.cjs', 'user: v.string()', 'user: v.string(), gift: v.boolean()', 'order'],
      ['schemas.cjs', 'void 0;', 'exports.NEW = void 0; exports.NEW = 1;', ''],
      ['schemas.cjs', "'tea', 3", "'tea', 4", 'order'],
      ['shop.cjs', 'setFee)(2)', 'setFee)(3)', 'fee'],
      ['stock.cjs', "=> 'up'", "=> 'UP'", 'up'],
    ] as const)
      assert.equal(
        changedBetween(before, await bundled({ ...files, [file]: edited(files[file], find, replace) })),
        changed,
      );
  });

  test('a CommonJS module is told apart by command, and a library that it requires counts', async () => {
    const withLibrary = (library: string, step: number) =>
      bundled({
        'shop.cjs': `const machine_1 = require('scriptorium/machine'); const library_1 = require('./library.cjs');
          exports.STEP = ${step};
          exports.default = (0, machine_1.defineMachine)({ name: 'shop', state: () => ({}), commands: (command) => ({
            round: command(() => library_1.round(1.5)), step: command(() => exports.STEP), none: command(() => 0) }) });`,
        'library.cjs': `exports.round = ${library};`,
      });
    const before = await withLibrary('Math.floor', 1);
    assert.equal(changedBetween(before, await withLibrary('Math.ceil', 1)), 'round');
    assert.equal(changedBetween(before, await withLibrary('Math.floor', 2)), 'step');
  });
});
