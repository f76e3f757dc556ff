/**
 * Tests the ways to pass a state machine: as a value, by its URL, or built beforehand. Each must give the same code and
 * get the same checks. The tests write small projects into temporary folders.
 */
import assert from 'node:assert/strict';
import { appendFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { build } from 'esbuild';
import { NAMED_LOGS } from '../../src/apps/logs/module.ts';
import { TYPED_QUERY } from '../../src/apps/typed/format/calls.ts';
import { buildMachine } from '../../src/embed/build-machine.ts';
import { sourceOf } from '../../src/embed/machine-source.ts';
import { bundleModule } from '../../src/node/machine/bundle.ts';
import { type Bundle, namingCommand } from '../../src/node/machine/code.ts';
import { MachineHost } from '../../src/node/machine/host.ts';
import { CodeLibrary } from '../../src/node/machine/programs/library.ts';
import { runCommand } from '../../src/tools/cluster/command.ts';
import { bytesOf, seen } from '../apps/typed/runtime/running.ts';
import { linkPackage } from '../cli/document-programs.ts';
import { runHere } from '../cli/in-process.ts';
import { writeTree } from '../harness/temporary.ts';

const IMPORT = "import { defineMachine } from 'scriptorium/machine';";

/** Returns source code that defines the machine `shop`, whose query `price` returns the expression `price`. */
const shop = (price = '10'): string => `defineMachine({
  name: 'shop',
  state: () => ({}),
  commands: () => ({}),
  queries: (query) => ({ price: query(() => ${price}) }),
})`;

/** Writes the files into a project that has this package installed. Returns a function that gives a file's URL. */
function project(files: Record<string, string>): (name: string) => URL {
  const folder = writeTree(files);
  linkPackage(folder);
  return (name) => pathToFileURL(join(folder, name));
}

/** Loads the module as a worker does, and asks its query `price`. */
async function priceIn(module: URL): Promise<unknown> {
  const host = await MachineHost.start({ module });
  const [answer] = await host.read([bytesOf(TYPED_QUERY.query, 'price')]).finally(() => host.stop());
  return answer instanceof Uint8Array ? seen(answer)[1] : assert.fail(answer);
}

/** The ways to export a machine. `text` writes the module, and `machineIn` finds the machine among its exports. */
const EXPORTS = {
  'the default export': {
    file: 'shop.mjs',
    text: (call: string) => `${IMPORT}\nexport default ${call};`,
    machineIn: (exports: Record<string, unknown>) => exports.default,
  },
  'a named export': {
    file: 'shop.mjs',
    text: (call: string) => `${IMPORT}\nexport const shop = ${call};\nexport const helper = () => 1;`,
    machineIn: (exports: Record<string, unknown>) => exports.shop,
  },
  'a named export of CommonJS': {
    file: 'shop.cjs',
    text: (call: string) => `const { defineMachine } = require('scriptorium/machine');\nexports.shop = ${call};`,
    machineIn: (exports: Record<string, unknown>) => exports.shop,
  },
};

for (const [form, { file, text, machineIn }] of Object.entries(EXPORTS)) {
  test(`${form} has the same hash as a value, by its URL and built beforehand`, async () => {
    const at = project({ [file]: text(shop()) });
    const { hash } = await buildMachine({ module: at(file), out: at('built.mjs') });
    const ways = [
      machineIn(await import(at(file).href)),
      at(file),
      (await import(at('built.mjs').href)).default,
      at('built.mjs'),
    ];
    for (const machine of ways) assert.equal((await sourceOf(machine)).bundle?.hash, hash);
    assert.equal(await priceIn(at(file)), 10);
  });

  test(`${form} that reads process.env is refused as a value, by its URL, by a worker and by a build`, async () => {
    const at = project({ [file]: text(shop('process.env.PRICE')) });
    const refusal = {
      code: 'BAD_OPTION',
      message: /uses process\.env \(.*shop\.[cm]js:6\).*as settings.*startNode\(\{ machine, settings \}\)/,
    };
    await assert.rejects(sourceOf(machineIn(await import(at(file).href))), refusal);
    await assert.rejects(sourceOf(at(file)), refusal);
    await assert.rejects(MachineHost.start({ module: at(file) }), refusal);
    await assert.rejects(buildMachine({ module: at(file), out: at('built.mjs') }), refusal);
  });
}

const USES_OF_THE_HOST = [
  ['const { env } = process;', /uses process \(.*price\.mjs:1\)/],
  ['const env = globalThis.process.env;', /uses process\.env \(.*price\.mjs:1\)/],
  ['const env = global.process?.argv;', /uses process\.argv /],
  ['const env = typeof process.env.PRICE;', /uses process\.env /],
  ['const env = process.cwd();', /uses process\.cwd /],
  ['const env = navigator.hardwareConcurrency;', /uses navigator\.hardwareConcurrency /],
  ["const env = await fetch('http://prices');", /uses fetch /],
  ["import { env } from 'node:process';", /uses node:process \(.*price\.mjs\)/],
  ["import { hostname as env } from 'os';", /uses os /],
  ["const env = await import('node:fs/promises');", /uses node:fs\/promises /],
] as const;

for (const [line, message] of USES_OF_THE_HOST)
  test(`a machine is refused if a file that it imports contains: ${line}`, async () => {
    const at = project({
      'price.mjs': `${line}\nexport const price = () => env;`,
      'shop.mjs': `${IMPORT} import { price } from './price.mjs'; export default ${shop('price()')};`,
    });
    await assert.rejects(sourceOf(at('shop.mjs')), { code: 'BAD_OPTION', message });
  });

test('a machine may have a variable, a property or a string that is merely named process', async () => {
  const price = "((process) => process.env + ({ process: 1 }).process + 'process.env'.length)({ env: 100 })";
  assert.equal(await priceIn(project({ 'shop.mjs': `${IMPORT} export default ${shop(price)};` })('shop.mjs')), 112);
});

test('a library that a machine imports sees an empty process.env', async () => {
  assert.ok(process.env.PATH);
  const at = project({
    'node_modules/prices/index.js': `require('node:fs');
      exports.seen = () => [process.env.PATH, globalThis.process?.env?.PATH, typeof process.version].join();`,
    'shop.mjs': `${IMPORT} import { seen } from 'prices'; export default ${shop('seen()')};`,
  });
  assert.equal(await priceIn(at('shop.mjs')), ',,string');
});

const WAYS_TO_THE_PROCESS = [
  'const host = process;',
  'const host = { ...globalThis.process };',
  "import host from 'node:process';",
  "import * as host from 'process';",
  "import { env, version } from 'node:process'; const host = { env, version };",
  "const host = require('process');",
];

for (const line of WAYS_TO_THE_PROCESS)
  test(`a library sees an empty environment but the real process.version after: ${line}`, async () => {
    assert.ok(process.env.PATH);
    const at = project({
      'node_modules/prices/index.js': `${line} export const seen = () => [host.env.PATH, host.version].join();`,
      'shop.mjs': `${IMPORT} import { seen } from 'prices'; export default ${shop('seen()')};`,
    });
    assert.equal(await priceIn(at('shop.mjs')), `,${process.version}`);
  });

for (const source of ['webpack://prices/./index.js', '../../../src/index.ts'])
  test(`a library is not refused as the user's code because its source map names ${source}`, async () => {
    const at = project({
      'node_modules/prices/index.js': 'exports.price = process.env.PATH ? 2 : 1;\n//# sourceMappingURL=index.js.map',
      'node_modules/prices/index.js.map': JSON.stringify({ version: 3, sources: [source], mappings: 'AAAA' }),
      'shop.mjs': `${IMPORT} import { price } from 'prices'; export default ${shop('price')};`,
    });
    assert.equal(await priceIn(at('shop.mjs')), 1);
  });

test('a machine that is installed as a package may not read process.env in any folder of that package', async () => {
  const at = project({
    'node_modules/@acme/shop/config/price.mjs': 'export const price = process.env.PRICE;',
    'node_modules/@acme/shop/rules/shop.mjs': `${IMPORT} import { price } from '../config/price.mjs'; export default ${shop('price')};`,
  });
  await assert.rejects(sourceOf(at('node_modules/@acme/shop/rules/shop.mjs')), /uses process\.env \(.*price\.mjs:1\)/);
});

test('a machine is refused at load if its module opens a port through a library', async () => {
  const at = project({
    'node_modules/web/index.js': "exports.serve = () => require('node:http').createServer().listen(0);",
    'shop.mjs': `${IMPORT} import { serve } from 'web'; serve(); export default ${shop()};`,
  });
  await assert.rejects(priceIn(at('shop.mjs')), /server\.listen\(\).*a module of its own \(shop\.mjs:1\)/);
});

test('a machine that a helper function defines is loaded from the module that called the helper', async () => {
  const at = project({
    'make.mjs': `${IMPORT} export const make = (price) => ${shop('price')};`,
    'shop.mjs': "import { make } from './make.mjs'; export default [7].map((price) => make(price))[0];",
  });
  const { module } = await sourceOf((await import(at('shop.mjs').href)).default);
  assert.equal(await priceIn(module), 7);
});

test('a machine is refused if its module defines a second machine, which workers might load instead', async () => {
  const at = project({ 'shop.mjs': `${IMPORT} export default ${shop('1')}; export const next = ${shop('2')};` });
  await assert.rejects(sourceOf((await import(at('shop.mjs').href)).next), /defines 2 state machines/);
});

const BESIDE_THE_MACHINE = {
  'another from the same loop': `const [first, second] = [1, 2].map((price) => ${shop('price')});
    export { first as default, second };`,
  'another from a second file': `export { default } from './first.mjs'; export const second = ${shop('2')};`,
  'a function': `export default () => ''; export const second = ${shop('2')};`,
};

for (const [what, text] of Object.entries(BESIDE_THE_MACHINE))
  test(`a worker refuses a module that exports a machine by name, and whose default export is ${what}`, async () => {
    const at = project({ 'first.mjs': `${IMPORT} export default ${shop('1')};`, 'shop.mjs': `${IMPORT} ${text}` });
    await assert.rejects(priceIn(at('shop.mjs')), { code: 'BAD_OPTION', message: /export exactly one machine/ });
  });

test('code in the log that exports two machines still runs its default export', async () => {
  const at = project({
    'old.mjs': `${IMPORT} export default ${shop('1')}; export const second = ${shop('2')};`,
    'shop.mjs': `${IMPORT} export default ${shop('3')};`,
  });
  const logged = await CodeLibrary.open({ module: at('old.mjs') });
  const host = await MachineHost.start({ module: at('shop.mjs') });
  host.library.fetch = async (code) => (await logged.programOf(code)) as Bundle;
  const [answer] = await host
    .upgradeCode(namingCommand('old.mjs', logged.own), 2)
    .then(() => host.read([bytesOf(TYPED_QUERY.query, 'price')]))
    .finally(() => host.stop());
  assert.equal(seen(answer as Uint8Array)[1], 1);
});

test('a machine is refused if its file has changed since it was imported', async () => {
  const at = project({ 'shop.mjs': `${IMPORT} export default ${shop()};` });
  const { default: machine } = await import(at('shop.mjs').href);
  appendFileSync(at('shop.mjs'), '\n');
  await assert.rejects(sourceOf(machine), /shop\.mjs has changed since/);
});

test('a module that does not export its machine is refused before it runs', async () => {
  const at = project({ 'shop.mjs': `${IMPORT} ${shop()};` });
  await assert.rejects(sourceOf(at('shop.mjs')), /does not export its state machine/);
});

/** Returns a program that prints one line as its side effect, and then prints why its node did not start. */
const application = (machine: string): string => `import { startNode } from 'scriptorium';
  ${machine}
  console.log('the application runs');
  startNode({ directory: process.argv[2], machine }).catch((error) => console.log(error.code, error.message));`;

async function assertWrongPlace(program: URL, problem: RegExp): Promise<void> {
  const directory = new URL('data', program).pathname;
  const { stdout, stderr } = await runCommand(process.execPath, program.pathname, directory);
  assert.match(stdout, /^the application runs\nBAD_OPTION /, stderr);
  assert.match(stdout, problem);
  assert.match(
    stdout,
    /\/\/ machine\.mjs\n.*export default defineMachine.*\/\/ \w+\.mjs\n +import machine from '\.\/machine\.mjs'/s,
  );
  assert.match(stdout, /npx scriptorium build --machine machine\.mjs --out machine\.built\.js/);
  assert.equal((stdout + stderr).match(/the application runs/g)?.length, 1);
  assert.ok(!existsSync(directory));
}

for (const declaration of ['const', 'export const'])
  test(`\`${declaration} machine\` in the application's file is refused, with advice to split the file`, async () => {
    const at = project({ 'app.mjs': application(`${IMPORT} ${declaration} machine = ${shop()};`) });
    await assertWrongPlace(at('app.mjs'), /app\.mjs, together with the application that calls startNode/);
  });

for (const external of [[], ['scriptorium']])
  test(`a machine in the application's bundle is refused with build advice (external: [${external}])`, async () => {
    const at = project({
      'shop.mjs': `${IMPORT} export default ${shop()};`,
      'app.mjs': application("import machine from './shop.mjs';"),
    });
    await build({
      entryPoints: [at('app.mjs').pathname],
      outfile: at('bundle.mjs').pathname,
      bundle: true,
      minify: true,
      platform: 'node',
      format: 'esm',
      external,
    });
    await assertWrongPlace(at('bundle.mjs'), /the state machine is in \S+bundle\.mjs/);
  });

test('a built machine that was changed is refused, as a value and as a file', async () => {
  const at = project({ 'shop.mjs': `${IMPORT} export default ${shop("'cheap'")};` });
  await buildMachine({ module: at('shop.mjs'), out: at('built.mjs') });
  writeFileSync(at('built.mjs'), readFileSync(at('built.mjs'), 'utf8').replace('cheap', 'costly'));
  const refusal = { code: 'BAD_OPTION', message: /was changed after it was built; make it again/ };
  await assert.rejects(sourceOf((await import(at('built.mjs').href)).default), refusal);
  await assert.rejects(sourceOf(at('built.mjs')), refusal);
});

test('a built machine whose line ends have become CRLF is still the same code', async () => {
  const at = project({ 'shop.mjs': `${IMPORT} export default ${shop("'cheap'")};` });
  await buildMachine({ module: at('shop.mjs'), out: at('built.mjs') });
  writeFileSync(at('checked-out.mjs'), readFileSync(at('built.mjs'), 'utf8').replaceAll('\n', '\r\n'));
  assert.deepEqual(await bundleModule(at('checked-out.mjs')), await bundleModule(at('built.mjs')));
});

for (const [settings, step] of [
  [undefined, '2'],
  [{}, '2'],
  [{ step: 3 }, '3'],
] as const)
  test(`a byte-level factory with a default parameter gets step ${step} from ${JSON.stringify(settings)}`, async () => {
    const at = project({
      'bytes.mjs':
        'export default ({ step } = { step: 2 }) => ({ apply() {}, read: () => Buffer.from(String(step)) });',
    });
    const host = await MachineHost.start({ module: at('bytes.mjs'), settings });
    const [answer] = await host.read([Buffer.from('step')]).finally(() => host.stop());
    assert.equal(String(Buffer.from(answer as Uint8Array)), step);
  });

test('a machine that was built in format 1 still loads', async () => {
  const golden = new URL('../../../test/golden/machines/built-machine-v1.txt', import.meta.url);
  const host = await MachineHost.start({ module: golden });
  const [answer] = await host.read([Buffer.from('echo')]).finally(() => host.stop());
  assert.deepEqual([host.machineName, String(Buffer.from(answer as Uint8Array))], ['echo', 'echo']);
});

test("a build overwrites an earlier build's output, and no other file", async () => {
  const at = project({ 'shop.mjs': `${IMPORT} export default ${shop()};`, 'own.js': 'mine', 'typed.d.ts': 'mine' });
  const buildTo = (out: string) => runHere('build', '--machine', at('shop.mjs').pathname, '--out', at(out).pathname);
  for (const _ of ['first', 'again']) assert.equal((await buildTo('out/built.js')).code, 0);
  for (const out of ['own.js', 'typed.js'])
    await assert.rejects(buildMachine({ module: at('shop.mjs'), out: at(out) }), /was not made by `scriptorium build`/);
  assert.deepEqual([readFileSync(at('own.js'), 'utf8'), readFileSync(at('typed.d.ts'), 'utf8')], ['mine', 'mine']);
});

test('a build refuses a module that has no machine', async () => {
  const at = project({ 'prices.mjs': 'export const price = 1;' });
  await assert.rejects(buildMachine({ module: at('prices.mjs'), out: at('built.mjs') }), /has no state machine/);
  assert.ok(!existsSync(at('built.mjs')));
});

test('a build accepts a byte-level state machine as an ES module and as CommonJS', async () => {
  const factory = '() => ({ apply() {}, read() {} })';
  const at = project({
    'bytes.mjs': `export default ${factory}; export const price = 1;`,
    'bytes.cjs': `module.exports = ${factory};`,
  });
  for (const file of ['bytes.mjs', 'bytes.cjs']) await buildMachine({ module: at(file), out: at('built.mjs') });
});

test("a machine is refused if its code contains the cluster's secret", async () => {
  const secret = 'f'.repeat(64);
  const at = project({ 'shop.mjs': `${IMPORT} export default ${shop(`'${secret}'`)};` });
  const { default: machine } = await import(at('shop.mjs').href);
  await assert.rejects(sourceOf(machine, Buffer.from(`${secret}\n`)), /its code contains the secret/);
  await assert.rejects(
    sourceOf({ module: at('shop.mjs') }, Buffer.from(secret, 'hex')),
    /its code contains the secret/,
  );
});

test('a machine is refused if its `module` is not a URL', async () => {
  for (const module of ['machine.js', undefined]) await assert.rejects(sourceOf({ module }), { code: 'BAD_OPTION' });
});

test("a copy of NAMED_LOGS in the application's bundle resolves to the installed module", async () => {
  assert.deepEqual((await sourceOf({ ...NAMED_LOGS, module: pathToFileURL('/bundle.js') })).module, NAMED_LOGS.module);
});
