/** Tests that the flags of Node.js, and the modules that they preload, cannot change what a state machine computes. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { missing } from '../harness/missing.ts';
import { rotation } from '../harness/rotation.ts';
import { SEGMENT_BYTES } from '../storage/temporary.ts';
import { outputOf, project } from './programs.ts';

/** Like a monitor, it draws an id for each printed line. It also prints a line if it runs in another thread. */
const monitorNamed = (name: string): string => `
  const { log } = console;
  console.log = (...values) => log(...values.slice(0 * Math.random()));
  if (!process.getBuiltinModule('worker_threads').isMainThread)
    process.getBuiltinModule('fs').writeSync(1, '${name} has run in a thread\\n');`;

/** Hooks run in a thread of their own, which is no fault. These report if they are asked to load a bundle. */
const HOOKS = `
  import { writeSync } from 'node:fs';
  export function load(url, context, next) {
    if (url.startsWith('data:') || url.endsWith('/thread.js')) writeSync(1, 'a hook has run for a thread\\n');
    return next(url, context);
  }`;

const FILES = {
  'machine.mjs': `
    import { defineMachine } from 'scriptorium/machine';
    export default defineMachine({
      name: 'tickets',
      state: () => ({ codes: [] }),
      commands: (command) => ({
        issue: command((state) => {
          console.log();
          state.codes.push(Math.random() + ' ' + ({}.__proto__ === Object.prototype));
          return state.codes.at(-1);
        }),
      }),
      queries: (query) => ({ codes: query((state) => state.codes) }),
    });`,
  /** Argument: `issue` leaves no snapshot, so that the next start replays the log. `read` stops with a snapshot. */
  'app.mjs': `
    import { startNode } from 'scriptorium';
    import machine from './machine.mjs';
    const options = { directory: import.meta.dirname + '/data', segmentBytes: ${SEGMENT_BYTES}, machine };
    const node = await startNode(options).catch((error) => console.log(error.code, error.message));
    const patient = { deadlineMillis: 60_000 };
    if (node === undefined) process.exit();
    if (process.argv[2] === 'issue') {
      console.log(await node.commands.issue(undefined, patient));
      process.exit();
    }
    console.log(...(await node.queries.codes(undefined, patient)));
    await node.stop();`,
  'check.mjs': `
    import { checkMachine } from 'scriptorium/testing';
    import machine from './machine.mjs';
    await checkMachine(machine, { runs: 1, steps: 5 });
    console.log('checked');`,
  /** Prints the flags that threads would inherit, although Node.js allows them only for a whole process. */
  'refused.mjs': `
    import { Worker } from 'node:worker_threads';
    import { threadOptions } from '${new URL('../../src/base/thread-options.js', import.meta.url)}';
    const known = [...process.allowedNodeEnvironmentFlags];
    const inherited = known.filter((flag) => threadOptions({ env: {}, execArgv: [flag] }).execArgv.length > 0);
    if (inherited.length < 20) console.log('too few flags are inherited');
    for (const flag of inherited)
      try {
        // The unknown flag makes Node.js refuse the thread, so that none starts.
        new Worker('', { eval: true, execArgv: [flag + '=1', '--unknown'] });
      } catch (error) {
        if (error.message.includes(flag + '=1')) console.log(flag);
      }`,
  'imported.mjs': monitorNamed('--import'),
  'required.cjs': monitorNamed('--require'),
  'hooks.mjs': HOOKS,
  'register.mjs': `
    import { register } from 'node:module';
    register('./hooks.mjs', import.meta.url);`,
};

const lines = (output: string): string[] => output.split('\n').filter((line) => line !== '');

const VERSIONS = ['node', 'node24', 'node26'];

for (const name of rotation.shareOf(VERSIONS)) {
  const node = name === 'node' ? process.execPath : name;
  const options = { skip: missing(name) };

  test(`${name} preloads nothing in our threads, so a replay gives what the caller was told`, options, async () => {
    const folder = project(FILES);
    const at = (file: string): string => join(folder, file);
    const told = lines(await outputOf(node, at('app.mjs'), 'issue'));
    assert.match(told.join(), /^0\.\d+ true$/);
    const preloading = [
      'env',
      `NODE_OPTIONS=--import ${at('imported.mjs')} --import ${at('register.mjs')}`,
      ...[node, `--experimental-loader=${at('hooks.mjs')}`, '--import', at('imported.mjs')],
    ];
    assert.deepEqual(lines(await outputOf(...preloading, at('app.mjs'), 'read')), told);
    const required = ['env', `NODE_OPTIONS=--require ${at('required.cjs')}`, node, '-r', at('required.cjs')];
    assert.deepEqual(lines(await outputOf(...required, at('check.mjs'))), ['checked']);
  });

  test(`${name} runs a node under the flags that harden a process`, options, async () => {
    const hardening = '--frozen-intrinsics --disable-proto=throw --disallow-code-generation-from-strings --jitless';
    const output = await outputOf('env', `NODE_OPTIONS=${hardening}`, node, join(project(FILES), 'app.mjs'), 'issue');
    assert.match(output, /^0\.\d+ true$/);
  });
}

for (const name of VERSIONS) {
  const node = name === 'node' ? process.execPath : name;
  const options = { skip: missing(name) };

  test(`${name} accepts in a thread every flag that our threads inherit`, options, async () => {
    assert.equal(await outputOf(node, join(project(FILES), 'refused.mjs')), '');
  });

  test(`${name} names the flag under which no node can run`, options, async () => {
    const app = join(project(FILES), 'app.mjs');
    assert.match(await outputOf(node, '--no-addons', app), /^NOT_BUILT .*start Node.js without --no-addons/);
    const flag =
      name === 'node' && process.versions.node.startsWith('20.') ? '--experimental-permission' : '--permission';
    assert.match(await outputOf(node, flag, '--allow-fs-read=*', app), /^BAD_OPTION .*without --permission/);
  });
}

test('NODE_OPTIONS from a file of --env-file preloads nothing in our threads', async () => {
  const folder = project(FILES);
  const file = join(project({ env: `NODE_OPTIONS=--require ${join(folder, 'required.cjs')}` }), 'env');
  const output = await outputOf(process.execPath, `--env-file=${file}`, join(folder, 'app.mjs'), 'issue');
  assert.match(output, /^0\.\d+ true$/);
});

test("the loader of Plug'n'Play runs in our threads, and a node does without the methods that it lacks", async () => {
  const folder = project({
    ...FILES,
    // Like Yarn's file, it announces itself, reads the clock while a module loads, and leaves two methods of file handles out.
    '.pnp.cjs': `
      const fs = require('node:fs');
      const { open } = fs.promises;
      const lacking = { sync: undefined, datasync: undefined };
      process.versions.pnp = '3';
      const Module = require('node:module');
      const { _load } = Module;
      Module._load = (...given) => (Date.now(), _load(...given));
      fs.promises.open = async (...given) => Object.assign(await open(...given), lacking);
      Module.syncBuiltinESMExports();
      if (!require('node:worker_threads').isMainThread) fs.writeSync(1, 'in a thread\\n');`,
  });
  const flags = `NODE_OPTIONS=--require ${join(folder, '.pnp.cjs')}`;
  const printed = lines(await outputOf('env', flags, process.execPath, join(folder, 'app.mjs'), 'issue'));
  assert.deepEqual(printed.slice(0, 2), ['in a thread', 'in a thread'], "the node's thread and the machine's");
  assert.match(printed.at(-1)!, /^0\.\d+ true$/);
});

test("under Plug'n'Play, our threads load their modules through Yarn's loader, which alone finds packages", async () => {
  const folder = project({
    ...FILES,
    '.pnp.cjs': `process.versions.pnp = '3';`,
    // Only the node's thread loads the first of these files, and only the state machine's thread loads the second.
    '.pnp.loader.mjs': `
      import { writeSync } from 'node:fs';
      export function load(url, context, next) {
        for (const file of ['embed/servers.js', 'runtime/determinism.js'])
          if (url.endsWith(file)) writeSync(1, file + '\\n');
        return next(url, context);
      }`,
  });
  const flags = `NODE_OPTIONS=--require ${join(folder, '.pnp.cjs')} --loader ${join(folder, '.pnp.loader.mjs')}`;
  const printed = lines(await outputOf('env', flags, process.execPath, join(folder, 'app.mjs'), 'issue'));
  assert.match(printed.pop()!, /^0\.\d+ true$/);
  assert.deepEqual(new Set(printed), new Set(['embed/servers.js', 'runtime/determinism.js']));
});
