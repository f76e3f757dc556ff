/** Which parts of an application go with one call, here that of `Array.of`. The word SERVER marks what must stay behind. */
import assert from 'node:assert/strict';
import { readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import * as esbuild from 'esbuild';
import { moduleOfCall } from '../../../src/node/machine/slice/module-of-call.ts';
import { ROOT } from '../../harness/root.ts';
import { writeTree } from '../../harness/temporary.ts';

const directory = writeTree({
  'settings.mjs': `export const LIMIT = 5, KEY = process.env.SERVER, rates = {}; console.log('SERVER');`,
  'settings.json': '{ "limits": { "n": 3, "key": "SERVER" }, "password": "SERVER" }',
  'limits.cjs': 'let limit = 1; exports.raise = () => limit++; exports.read = () => limit;',
  'rates.mjs': `import { rates } from './settings.mjs'; rates.a = 2;`,
});
symlinkSync(join(ROOT, 'node_modules'), join(directory, 'node_modules'));
let count = 0;

async function sliced(source: string, minify = false): Promise<string> {
  const name = source.includes('require(') ? 'app.cjs' : 'app.mts';
  let path = join(writeTree({ [name]: source }, directory), name);
  if (minify) {
    const format = name === 'app.cjs' ? 'cjs' : 'esm';
    const [entryPoints, outfile] = [[path], join(directory, 'bundle.js')];
    await esbuild.build({ entryPoints, outfile, format, minify, bundle: true, platform: 'node', packages: 'external' });
    path = outfile;
  }
  const before = readFileSync(path, 'utf8').split('Array.of(')[0]!.split('\n');
  const { text } = await moduleOfCall(esbuild, [{ path, line: before.length, column: before.at(-1)!.length + 7 }]);
  return text.replace(/\/\/# source.*/, '');
}

async function resultOf(text: string): Promise<unknown> {
  const file = `slice-${++count}.mjs`;
  return (await import(join(writeTree({ [file]: text }, directory), file))).default[0]();
}

const KEPT: Record<string, readonly [string, unknown]> = {
  'constants, also later ones': [
    `const a = [1], k = 'SERVER'; Array.of(() => a[0] + b[0]); const b = [2]; go(k, a)`,
    3,
  ],
  'parts of other files': [`import { LIMIT, KEY } from './settings.mjs'; go(KEY, Array.of(() => LIMIT))`, 5],
  'a file that fills a table': [
    `import './rates.mjs'; import { rates } from './settings.mjs'; Array.of(() => rates.a)`,
    2,
  ],
  'files that are also loaded on demand': [
    `import './rates.mjs'; import { rates } from './settings.mjs'; Array.of(() => rates.a); import('./rates.mjs')`,
    2,
  ],
  'a loop': [`const t = []; for (const n of [1, 2]) t.push(n); console.log('SERVER', t); Array.of(() => t)`, [1, 2]],
  'a callback': [`const t = {}; ['a'].forEach((k) => { t[k] = 1 }); Array.of(() => t)`, { a: 1 }],
  'a function that fills its argument': [
    `const t = [], f = ({ to }) => to.push(1); f({ to: t }); Array.of(() => t)`,
    [1],
  ],
  'a function that assigns': [`let n; function f() { g() } function g() { n = 4 } f(); Array.of(() => n)`, 4],
  'an alias': [`const t = { u: {} }; const { u } = t; u.a = 1; Array.of(() => t.u.a)`, 1],
  'a counter': [`let n = 0; const next = () => ++n, a = next(), b = next(); go(a, Array.of(() => b))`, 2],
  'a counter in a closure': [
    `const make = (n) => () => ++n, next = make(0), a = next(), b = next(); go(a, Array.of(() => b))`,
    2,
  ],
  'a method': [
    `class C { n = 0; up() { return ++this.n } } const c = new C(), a = c.up(); go(a, Array.of(() => c.n))`,
    1,
  ],
  'a global': [`globalThis.limit = 7; globalThis.key = 'SERVER'; Array.of(() => limit)`, 7],
  'enums and namespaces': [`enum E { A, B } namespace N { export const c = 2 } Array.of(() => E[1] + N.c)`, 'B2'],
  'the settings of a library': [
    `import { enableMapSet, produce } from 'immer'; enableMapSet(); Array.of(() => produce(new Set(), (s) => s.add(1)).size)`,
    1,
  ],
  'a schema that the server uses too': [
    `import { z } from 'zod'; const N = z.number(); go('SERVER', N, z.set(N), (n) => { N.parse(n) }); Array.of(() => N.parse(1))`,
    1,
  ],
  'constants of a function': [
    `async function main(k) { const a = [b]; await go(k, 'SERVER', Array.of(() => a)) } const b = [1]; main()`,
    [[1]],
  ],
  'the settings of a CommonJS file': [`import { raise, read } from './limits.cjs'; raise(); Array.of(() => read())`, 2],
  'no function that nobody calls': [`let f; const t = []; f = () => t.push('SERVER'); Array.of(() => t)`, []],
  'only the settings that it reads': [
    `const key = 'SERVER', c = Object.freeze({ key, port: Number(process.env.SERVER), in: { n: 3, key }, list: [] });
    go(c, () => c.list.push('SERVER')); Array.of(() => c.in.n)`,
    3,
  ],
  'only the names that it uses of a JSON file': [
    `import c from './settings.json'; const { key, n } = c.limits; go(c, key); Array.of(() => n)`,
    3,
  ],
  'no setting that is added for the server': [`const c = { n: 1 }; c.key = 'SERVER'; c.n++; Array.of(() => c.n)`, 2],
  'all that a method, an accessor or a computed key can reach': [
    `const a = { n: 1, f() { return this.n } }, b = { n: 2, get m() { return this.n } }, c = { in: { n: 3 } };
    Array.of((k = 'n') => [a.f(), b.m, c.in[k]])`,
    [1, 2, 3],
  ],
  'the effect of a property that it does not read': [`let n = 0; const c = { a: ++n, b: ++n }; Array.of(() => c.b)`, 2],
  'no change of a copy': [
    `const t = [2, 1], copy = (l) => l.slice(); go('SERVER', () => { [...t].sort(); copy(t).pop() }); Array.of(() => t)`,
    [2, 1],
  ],
  CommonJS: [
    `const { serve } = require('SERVER'); exports.a = 3; exports.b = 'SERVER'; serve(Array.of(() => exports.a))`,
    3,
  ],
};

for (const [name, [source, expected]] of Object.entries(KEPT))
  test(`a slice has ${name}`, async () => {
    for (const minify of [false, true]) {
      const text = await sliced(source, minify);
      assert.doesNotMatch(text, /SERVER/);
      assert.deepEqual(await resultOf(text), expected, text);
    }
  });

/** Each adds 1 to `t[0].n`. */
const INDIRECT = [
  'for (const one of [...t]) one.n++',
  'for (const one of t.filter(Boolean)) one.n++',
  'Array.from(t)[0].n++',
  'const byKey = new Map(t.map((one) => [1, one])); byKey.get(1).n++',
  'const all = []; all.push(t); all[0][0].n++',
  'const [...rest] = t; rest[0].n++',
  'const bump = (...all) => { all[0].n++ }; bump.call(null, ...t)',
  'const find = (list) => list.find(Boolean); find(t).n++',
  'function first() { const [one] = t; return one } first().n++',
  'const shelf = { t, up() { this.t[0].n++ } }; shelf.up()',
  'class Base { up(list) { list[0].n++ } } class Heir extends Base {} new Heir().up(t)',
  'class Holder { constructor(list) { this.list = list } } new Holder(t).list[0].n++',
  'class Field { list = t; get() { return this.list } } new Field().get()[0].n++',
  'const lend = (use) => use(t); lend((list) => list[0].n++)',
  '[1].reduce((list) => list[0].n++, t)',
  'Object.assign({}, { t }).t[0].n++',
  'Array.prototype.unshift.apply(t, [{ n: t[0].n + 1 }])',
];

test('a slice has the changes that are made through copies, collections, methods and results', async () => {
  const text = await sliced(`const t = [{ n: 0 }]; ${INDIRECT.join(';\n')}; Array.of(() => t[0].n)`);
  assert.equal(await resultOf(text), INDIRECT.length, text);
});

const CHANGED = /uses `t`, which the application changes \(app.mts:1:\d+\)/;
const REFUSED: readonly (readonly [string, RegExp])[] = [
  [`import { KEY } from './settings.mjs'; Array.of(() => KEY)`, /`process.env` \(settings.mjs:1:31\)/],
  [`const [, , n] = globalThis.process.argv; Array.of(n)`, /process.argv/],
  [`import { env } from 'node:process'; Array.of(env.A)`, /node:process/],
  [`const t = require('fs').readFileSync('t'); Array.of(t)`, /`fs`/],
  [`Array.of(import.meta.url)`, /import.meta/],
  [`const t = await Promise.resolve(); Array.of(t)`, /awaits/],
  [`import 'polyfill'; Array.of(() => Polyfilled)`, /the global `Polyfilled`/],
  [`const node = go(Array.of(() => node))`, /`node` .* only the running application/],
  [`go((t) => { Array.of(() => t) })`, /`t` .* only the running application/],
  [`for (const t of [1, 2]) Array.of(t)`, /`t` .* only the running application/],
  [`go({ start() { Array.of(() => this.t) } })`, /`this`/],
  [`let t = 1; if (process.env.A) t = 2; Array.of(() => t)`, /changes .* with `process.env`/],
  [`import { serve } from 'web'; const t = {}; serve(t); Array.of(t)`, /with the package `web`/],
  [`import { rates } from './settings.mjs'; if (go()) await import('./rates.mjs'); Array.of(rates)`, /changes \(rates/],
  [
    `const { read } = require('./limits.cjs'); go(() => { require('./limits.cjs').raise() }); Array.of(read)`,
    /changes/,
  ],
  [`let t = 1; globalThis.raise = () => t++; Array.of(() => t)`, CHANGED],
  [`import { LIMIT, connect } from 'common'; connect('SERVER'); Array.of(LIMIT)`, /uses `common`, which/],
  [`let t = 1; Array.of(() => t); t = 2`, CHANGED],
  [`let t = 1; go(() => t++); Array.of(() => t)`, CHANGED],
  [`let t = 1; go(() => { t++; Array.of(t) })`, CHANGED],
  [`let t; const set = (n) => { t = n }; set(1); go((n) => set(n)); Array.of(() => t)`, CHANGED],
  [`let t; const set = (n) => { t = n }; set(1); go(set); Array.of(() => t)`, CHANGED],
  [`let t; const set = (n) => { t = n }; go(set); Array.of(() => t)`, CHANGED],
  [`const t = new Map(); go(() => t.set(1, 2)); Array.of(t)`, CHANGED],
  [`const t = new Map(); go(() => { for (const one of t.values()) one.n = 1 }); Array.of(t)`, CHANGED],
  [`const t = {}, get = () => t; go(() => { get().n = 1 }); Array.of(t)`, CHANGED],
  [`const t = {}; go((u) => Object.assign(t, u)); Array.of(t)`, CHANGED],
  [`const t = {}; class A { constructor(u) { this.u = u } put() { this.u.n = 1 } } go(new A(t)); Array.of(t)`, CHANGED],
  [`const t = Date.now(); Array.of(() => t)`, /time or chance/],
  [`import { randomUUID } from 'node:crypto'; const t = randomUUID(); Array.of(() => t)`, /time or chance/],
  [`import { merge } from 'tools'; const t = {}; go((u) => merge(t, u)); Array.of(t)`, CHANGED],
  [`const t = new Date(0); go(() => t.setTime(5)); Array.of(t)`, CHANGED],
  [
    `class A { a() { return this.b() } b() { return ++this.n } } const t = new A(); go(() => t.a()); Array.of(t)`,
    CHANGED,
  ],
  [`const make = (l) => ({ l, put: (n) => l.push(n) }), t = make([]); go(() => t.put(1)); Array.of(t)`, CHANGED],
  [`const t = []; Array.of(() => t.push(1)); go(() => t.length)`, /changes `t` .* the application/],
];

for (const [source, message] of REFUSED)
  test(`refused: ${source}`, async () => {
    await assert.rejects(sliced(source), { code: 'BAD_OPTION', message });
    await assert.rejects(sliced(source, true), { code: 'BAD_OPTION', message: /a file of its own/ });
  });

test('names in the rest of the application do not show in a slice', async () => {
  const source = `import { LIMIT as MAX } from './settings.mjs'; Array.of((state, LIMIT) => state + LIMIT + MAX);`;
  assert.equal(await sliced(`const state = go(), LIMIT = go(state2);\n${source}`), await sliced(source));
});
