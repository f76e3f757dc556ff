/** Checks that the entry points load no large part of the package that most programs never use. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { test } from 'node:test';
import { ROOT } from '../harness/root.ts';

const COMPILED = join(ROOT, 'dist', 'src');
const STATIC_IMPORT = /^(?:import|export) (?:[^;']* from )?'(\.[^']+)';/gm;

/** Returns the compiled files that are loaded together with `entry`. */
function loadedWith(entry: string): string[] {
  const paths = new Set([join(COMPILED, entry)]);
  for (const path of paths)
    for (const [, specifier = ''] of readFileSync(path, 'utf8').matchAll(STATIC_IMPORT))
      paths.add(join(dirname(path), specifier));
  return [...paths].map((path) => relative(COMPILED, path));
}

const TYPED_RUNTIME = ['apps/typed/runtime/machine.js', 'apps/typed/runtime/determinism.js'];
const ON_DEMAND = ['ops/archive/archive.js', 'apps/logs/server/server.js', 'apps/typed/format/probes.js'];

for (const [entry, needed, unneeded] of [
  ['index.js', 'node/client/client.js', ['storage/journal.js', 'node/machine/bundle.js', 'node/worker/node.js']],
  ['machine.js', 'apps/typed/runtime/define-machine.js', TYPED_RUNTIME],
  ['embed/thread-entry.js', 'node/machine/thread-pool.js', ['embed/servers.js', 'node/machine/host.js']],
  ['embed/worker-modules.js', 'node/worker/incarnation.js', [...TYPED_RUNTIME, ...ON_DEMAND]],
  ['cli/commands/run/node.js', 'embed/scribe-role.js', ['ops/admin/pages.js', 'ops/admin/nodes.js']],
] as const)
  test(`${entry} loads none of ${unneeded.join(', ')}`, () => {
    const loaded = loadedWith(entry);
    assert.ok(loaded.includes(needed));
    assert.deepEqual(
      unneeded.filter((file) => loaded.includes(file)),
      [],
    );
  });
