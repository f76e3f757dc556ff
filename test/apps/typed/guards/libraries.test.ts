/** Runs the tables of docs/guides/libraries.md, and what else needs a thread whose built-in objects are frozen. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { bundleModule } from '../../../../src/node/machine/bundle.ts';
import { MachineHost } from '../../../../src/node/machine/host.ts';
import { missing } from '../../../../src/tools/cluster/command.ts';
import { ROOT } from '../../../harness/root.ts';
import { writeTree } from '../../../harness/temporary.ts';
import type { Seen } from '../runtime/running.ts';

type Row = readonly [code: string, inCommand: string, inQuery?: string];

const GUIDE = readFileSync(join(ROOT, 'docs/guides/libraries.md'), 'utf8');
const DOCUMENTED = Array.from(
  GUIDE.matchAll(/^\|[^|]+\| `(.+?)` +\| `?(.+?)`? +\| (.+?) +\|$/gm),
  ([, code = '', inCommand = '', inQuery = '']): Row => [code, inCommand, inQuery === 'the same' ? inCommand : inQuery],
);

const ROWS: readonly Row[] = [
  ...DOCUMENTED,
  ...[
    'state.cart.constructor.cents = 1',
    'state.cart.toString.cents = 1',
    'state.cart.items.map.cents = 1',
    'state.cart.prices.get.cents = 1',
    '({}).__proto__.cents = 1',
    'Object.prototype.valueOf = null',
    'Array.prototype.push = null',
    'Buffer.prototype.cents = 1',
    'Math.random = null',
    'Date.cents = 1',
    "z.any().refine(() => { throw new Error('cannot tell'); })",
  ].map((code): Row => [code, 'refused']),
  ['(state.names.constructor ??= { cents: 0 }).cents += 50', '100', 'refused'],
  ["state.file ??= Buffer.from('hi')", 'hi'],
  ['Object.keys(Object.assign({}, { constructor: 1, toString: 2 }))', 'constructor,toString'],
  ["Object.assign(new RangeError(), { name: 'Mine', message: 'text', constructor: null })", 'Mine: text'],
  ['inspect([{ a: 1 }, new Map(), new Date(0)])', '[ { a: 1 }, Map(0) {}, 1970-01-01T00:00:00.000Z ]'],
  ["inspect(new TypeError('text')).slice(0, 15)", 'TypeError: text'],
  ['atLoading', '1970-01-01T00:00:00.000+00:00'],
  ['state.since', '0'],
];
const CAUSE = /would differ between workers|cannot |not extensible/i;

const HEAD = `import { inspect } from 'node:util';
  import { defineMachine } from 'scriptorium/machine';
  import '${new URL('libraries.js', import.meta.url)}';
  const atLoading = DateTime.now().toISO();
  const handlers = (make) => ({`;
const handlerOf = ([code]: Row): string =>
  code.startsWith('z.')
    ? `${code}, (_, input) => String(input?.tags?.push('a') ?? input)`
    : `(state) => String(${code})`;
const SOURCE = `${HEAD}
  ${ROWS.map((row, at) => `row${at}: make(${handlerOf(row)}),`).join('\n')} });
  const state = () => ({
    cart: { items: [1], tags: new Set(['a']), prices: new Map([['tea', 1]]) },
    names: Object.create(null),
    since: DateTime.fromISO('1970-01-01').toMillis(),
  });
  export default defineMachine({ name: 'm', state, commands: handlers, queries: handlers });`;

const moduleOf = (source: string): URL => pathToFileURL(join(writeTree({ 'm.mjs': source }), 'm.mjs'));
const home = moduleOf(SOURCE);
const program = JSON.stringify({ bundle: await bundleModule(home), home });

function assertRows(node: string, flags: string[], applies: (code: string) => boolean): void {
  assert.equal(DOCUMENTED.length, GUIDE.match(/^\|.*`/gm)?.length);
  const args = [...flags, join(import.meta.dirname, 'frozen-host.js'), join(writeTree({ program }), 'program')];
  const printed = execFileSync(node, args, { env: { ...process.env, TZ: 'Asia/Tokyo' }, encoding: 'utf8' });
  const found = (JSON.parse(printed) as Seen[][]).map((outcomes, at) => {
    const line = new RegExp(`\\(m\\.mjs:${HEAD.split('\n').length + 1 + at}\\)`);
    const cells = outcomes.map(([status, text]) =>
      status === 'failed' && CAUSE.test(String(text)) && line.test(String(text)) ? 'refused' : text,
    );
    return [ROWS[at]?.[0], ...cells];
  });
  const expected = ROWS.map(([code, inCommand, inQuery = inCommand]) => [code, inCommand, inQuery]);
  const applying = (rows: unknown[][]) => rows.filter(([code]) => applies(String(code)));
  assert.deepEqual(applying(found), applying(expected));
}

const isNative = (code: string): boolean => code.startsWith('Temporal.');

for (const node of ['node', 'node26'])
  test(`libraries do what the guide says, and built-in objects are frozen, in ${node}`, { skip: missing(node) }, () =>
    assertRows(node, [], (code) => !isNative(code)),
  );

test("Node's own Temporal has the clock of the log, in UTC", { skip: missing('node24') }, () => {
  if ('Temporal' in globalThis) assertRows(process.execPath, [], () => true);
  else assertRows('node24', ['--harmony-temporal'], isNative);
});

test('a module that installs a polyfill is refused, with the remedy', { skip: 'Temporal' in globalThis }, async () => {
  const module = moduleOf(`import { defineMachine } from 'scriptorium/machine';
    import '${import.meta.resolve('temporal-polyfill/global')}';
    export default defineMachine({ name: 'm', state: () => ({}), commands: () => ({}) });`);
  await assert.rejects(MachineHost.start({ module }), { message: /js:\d+\); built-in objects are frozen/ });
});
