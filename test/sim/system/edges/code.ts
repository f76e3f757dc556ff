/**
 * Bundles the compiled code into one function. Each call of that function makes a fresh copy of all modules for one
 * simulated process. The copy reaches Node.js, the addon and the network only through the function's arguments, so the
 * production code needs no test switches. The other files in this folder supply those simulated edges of the system.
 */
import { readFileSync } from 'node:fs';
import { basename, join, relative } from 'node:path';
import { pathToFileURL } from 'node:url';
import { compileFunction } from 'node:vm';
import { build } from 'esbuild';
import { ROOT } from '../../../harness/root.ts';
import type { Patch } from '../../mutants/patched-core.ts';

export const COMPILED = join(ROOT, 'dist', 'src');

/** The modules that the simulator calls. The imports are never run: they only give the types. */
const CALLED = {
  'core/assert.js': () => import('../../../../src/core/assert.ts'),
  'node/client/client.js': () => import('../../../../src/node/client/client.ts'),
  'ops/operator/control/committed-commands.js': () =>
    import('../../../../src/ops/operator/control/committed-commands.ts'),
  'ops/operator/control/log-source.js': () => import('../../../../src/ops/operator/control/log-source.ts'),
  'roll-back.js': () => import('../../../../src/roll-back.ts'),
  'start-worker.js': () => import('../../../../src/start-worker.ts'),
  'logs.js': () => import('../../../../src/logs.ts'),
  'machine.js': () => import('../../../../src/machine.ts'),
  'apps/typed/client/code-check.js': () => import('../../../../src/apps/typed/client/code-check.ts'),
  'apps/streams/server.js': () => import('../../../../src/apps/streams/server.ts'),
  'apps/logs/client/scatter.js': () => import('../../../../src/apps/logs/client/scatter.ts'),
  'apps/logs/state/machine.js': () => import('../../../../src/apps/logs/state/machine.ts'),
  'ops/archive/archive.js': () => import('../../../../src/ops/archive/archive.ts'),
  'ops/archive/prune.js': () => import('../../../../src/ops/archive/prune.ts'),
  'ops/archive/service/end.js': () => import('../../../../src/ops/archive/service/end.ts'),
  'ops/operator/archive/history.js': () => import('../../../../src/ops/operator/archive/history.ts'),
  'ops/operator/archive/verify.js': () => import('../../../../src/ops/operator/archive/verify.ts'),
  'node/machine/code.js': () => import('../../../../src/node/machine/code.ts'),
  'node/machine/thread.js': () => import('../../../../src/node/machine/thread.ts'),
  'ops/operator/control/snapshots.js': () => import('../../../../src/ops/operator/control/snapshots.ts'),
  'ops/operator/archive/export.js': () => import('../../../../src/ops/operator/archive/export.ts'),
  'ops/operator/control/members.js': () => import('../../../../src/ops/operator/control/members.ts'),
  'ops/operator/control/machines.js': () => import('../../../../src/ops/operator/control/machines.ts'),
  'ops/operator/control/skip.js': () => import('../../../../src/ops/operator/control/skip.ts'),
  'ops/operator/control/upgrade-code.js': () => import('../../../../src/ops/operator/control/upgrade-code.ts'),
  'ops/operator/files/cluster-file.js': () => import('../../../../src/ops/operator/files/cluster-file.ts'),
  'ops/operator/monitor/cluster-status.js': () => import('../../../../src/ops/operator/monitor/cluster-status.ts'),
  'ops/operator/monitor/overview.js': () => import('../../../../src/ops/operator/monitor/overview.ts'),
  'ops/operator/archive/restore.js': () => import('../../../../src/ops/operator/archive/restore.ts'),
  'ops/operator/archive/open.js': () => import('../../../../src/ops/operator/archive/open.ts'),
  'ops/operator/offline/unsafe-recovery.js': () => import('../../../../src/ops/operator/offline/unsafe-recovery.ts'),
  'embed/servers.js': () => import('../../../../src/embed/servers.ts'),
  'embed/own-code.js': () => import('../../../../src/embed/own-code.ts'),
  'node/scribe/node.js': () => import('../../../../src/node/scribe/node.ts'),
  'net/rpc/snapshots.js': () => import('../../../../src/net/rpc/snapshots.ts'),
  'net/rpc/snapshot-writer.js': () => import('../../../../src/net/rpc/snapshot-writer.ts'),
  'net/rpc/data-blobs.js': () => import('../../../../src/net/rpc/data-blobs.ts'),
};

export type Modules = { [Name in keyof typeof CALLED]: Awaited<ReturnType<(typeof CALLED)[Name]>> };

/** The only files of src/ that do not run in the simulation. modules.ts supplies their replacements. */
const REPLACED = [
  'apps/streams/http/port.js',
  'apps/typed/runtime/determinism.js',
  'base/addon/binary.js',
  'ops/archive/store/open.js',
  'net/links/transport/select.js',
  'net/shared-port.js',
  'ops/bootstrap/peer-query.js',
  'net/tls/secret.js',
  'node/machine/bundle.js',
  'node/machine/mailbox.js',
  'node/machine/programs/load.js',
];

const GLOBALS = [
  'require',
  'process',
  'globalThis',
  'setTimeout',
  'clearTimeout',
  'setInterval',
  'clearInterval',
  'setImmediate',
  'clearImmediate',
  'simulatedRandom',
  'simulatedNow',
  'runtimesAhead',
] as const;

type Globals = Record<(typeof GLOBALS)[number], unknown>;
export type Copy = { readonly [Name in keyof Modules]: () => Modules[Name] };
export type Shipped = (globals: Globals) => Copy;

/** Lets a process pose as a later release of this package. */
const LATER_RUNTIME: Patch = {
  file: 'apps/typed/format/runtimes.js',
  find: 'const RUNTIME_VERSION = ',
  replace: 'const RUNTIME_VERSION = runtimesAhead + ',
};

/** Rejects if a patch does not match exactly once. */
export async function loadShipped(mutation: readonly Patch[] = []): Promise<Shipped> {
  const patches = [LATER_RUNTIME, ...mutation];
  const unused = new Set(patches);
  const load = (path: string): string => {
    const file = relative(COMPILED, path);
    let text = readFileSync(path, 'utf8');
    for (const patch of patches.filter((one) => one.file === file)) {
      const parts = text.split(patch.find);
      if (parts.length === 2) unused.delete(patch);
      text = parts.join(patch.replace);
    }
    // A module that is loaded through base/require-module.ts must come from the same copy.
    text = text.replaceAll(/(?:require|load)Module\(import\.meta\.url, /g, 'require(');
    return `const moduleUrl = ${JSON.stringify(pathToFileURL(path).href)};${text}`;
  };
  const { outputFiles } = await build({
    stdin: {
      contents: Object.keys(CALLED)
        .map((name) => `exports['${name}'] = () => require('./${name}');`)
        .join('\n'),
      resolveDir: COMPILED,
    },
    bundle: true,
    write: false,
    format: 'cjs',
    platform: 'node',
    packages: 'external',
    logLevel: 'silent',
    supported: { 'dynamic-import': false },
    define: { 'Math.random': 'simulatedRandom', 'Date.now': 'simulatedNow', 'import.meta.url': 'moduleUrl' },
    plugins: [
      {
        name: 'edges',
        setup(on) {
          on.onResolve({ filter: new RegExp(`/(${REPLACED.map((file) => basename(file)).join('|')})$`) }, (wanted) => {
            const file = relative(COMPILED, join(wanted.resolveDir, wanted.path));
            return REPLACED.includes(file) ? { path: `simulated:${file}`, external: true } : null;
          });
          on.onLoad({ filter: /\.js$/ }, ({ path }) => ({ contents: load(path) }));
        },
      },
    ],
  });
  for (const { file, find } of unused) throw new Error(`not exactly one match in ${file} of ${find}`);
  const run = compileFunction(`'use strict';${outputFiles[0]?.text}`, ['exports', ...GLOBALS], { filename: 'shipped' });
  return (globals) => {
    const copy = {};
    run(copy, ...GLOBALS.map((name) => globals[name]));
    return copy as Copy;
  };
}
