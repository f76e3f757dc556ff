/**
 * Bundles programs with esbuild and runs them. A client's bundle must run without node_modules and without the native
 * binary, and must contain none of the libraries that only servers need.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { build } from 'esbuild';
import { withCluster } from '../harness/cluster.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { outputOf, program, SMALL_CLUSTER } from './programs.ts';

async function bundled(entry: string, format: 'cjs' | 'esm'): Promise<string> {
  const outfile = join(temporaryDirectory(), format === 'cjs' ? 'bundle.cjs' : 'bundle.mjs');
  const settings = { bundle: true, platform: 'node', metafile: true, logLevel: 'silent' } as const;
  const { metafile } = await build({ ...settings, entryPoints: [entry], format, outfile });
  const bundled = Object.values(metafile.outputs).flatMap(({ inputs }) => Object.keys(inputs));
  assert.doesNotMatch(bundled.join('\n'), /node_modules\/(piscina|esbuild|pino|prom-client|commander|@aws-sdk)\//);
  return outfile;
}

test('a bundled client works as CommonJS and as an ES module, without settings for the bundler', () =>
  withCluster(SMALL_CLUSTER, async (cluster) => {
    const { address } = await cluster.leader();
    for (const format of ['cjs', 'esm'] as const)
      assert.equal(
        await outputOf(process.execPath, await bundled(program('client.mjs'), format), address, format),
        'ok',
      );
  }));

test('a bundle that keeps all exports of the package can be loaded', async () => {
  for (const format of ['cjs', 'esm'] as const) {
    const outfile = join(temporaryDirectory(), format === 'cjs' ? 'bundle.cjs' : 'bundle.mjs');
    const entryPoints = [program('all-exports.mjs')];
    await build({ entryPoints, bundle: true, platform: 'node', logLevel: 'silent', format, outfile });
    assert.equal(await outputOf(process.execPath, outfile), 'function');
  }
});

test('a bundled journal fails with the advice to mark the package as external', async () => {
  const said = await outputOf(process.execPath, await bundled(program('journal.mjs'), 'cjs'), temporaryDirectory());
  assert.match(said, /^NOT_BUILT .* `scriptorium` is external, or `scriptorium-journal`$/);
});
