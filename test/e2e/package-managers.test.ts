/**
 * Installs the package into an empty project with npm and with pnpm, with dependencies from the registry. Each
 * manager's list of dependencies must name every library that is loaded, and no installed file may change.
 */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { before, describe, test } from 'node:test';
import { reservePortBlock } from '../../src/net/free-ports.ts';
import { Cluster, SMALL_SEGMENTS } from '../../src/tools/cluster/cluster.ts';
import { walkThrough } from '../cli/document-programs.ts';
import { rotation } from '../harness/rotation.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { outputOf, packageToTry, pathWithoutCompiler } from './packed.ts';

const scratch = temporaryDirectory();
const tarball = packageToTry(scratch);
const PATH = pathWithoutCompiler(join(scratch, 'bin'));

outputOf(
  'npm',
  'install',
  '--prefix',
  join(scratch, 'pnpm-itself'),
  '--silent',
  '--no-audit',
  '--prefer-offline',
  'pnpm@12.31.0',
);

const MANAGERS = [
  {
    name: 'npm',
    program: 'npm',
    // The level is named because npm inherits that of `npm test --silent`, and would then hide the scripts it runs.
    install: ['install', '--no-audit', '--prefer-offline', '--foreground-scripts', '--loglevel=notice'],
    list: ['ls', '--all', '--parseable'],
  },
  {
    name: 'pnpm',
    program: join(scratch, 'pnpm-itself/node_modules/.bin/pnpm'),
    // esbuild has an install script of its own. pnpm fails if any other package has one.
    install: ['add', '--allow-build=esbuild', '--store-dir', join(scratch, 'pnpm-store')],
    list: ['list', '--depth=Infinity', '--parseable'],
  },
];

/** Appends the URL of each script that a process or a thread has loaded to the file that LOADED_FILES names. */
const RECORDER = join(scratch, 'record-loaded-files.cjs');
writeFileSync(
  RECORDER,
  `process.on('exit', () => {
    const urls = [];
    const session = new (require('node:inspector').Session)();
    session.connect();
    session.on('Debugger.scriptParsed', ({ params }) => urls.push(params.url + '\\n'));
    session.post('Debugger.enable');
    session.disconnect();
    require('node:fs').appendFileSync(process.env.LOADED_FILES, urls.join(''));
  });`,
);

/** Returns the names of the packages to which the paths or URLs in `lines` belong. */
const packagesIn = (lines: string): Set<string> =>
  new Set([...lines.matchAll(/^.*\/node_modules\/((?:@[^/\n]+\/)?[^/\n]+)/gm)].map(([, name]) => name!));

for (const manager of rotation.shareOf(MANAGERS, ({ name }) => name))
  describe(`a project that has installed the package with ${manager.name}`, () => {
    const project = join(scratch, manager.name);
    const loadedFiles = join(scratch, `loaded-with-${manager.name}`);
    let printedByInstall = '';
    let filesAfterInstall = '';

    function run(program: string, args: readonly string[], env = process.env): string {
      // The list of installed files is longer than the default limit of 1 MiB.
      const options = { cwd: project, env, encoding: 'utf8', maxBuffer: Infinity } as const;
      const { status, stdout, stderr } = spawnSync(program, args, options);
      assert.equal(status, 0, `${program} ${args.join(' ')}:\n${stdout}${stderr}`);
      return stdout;
    }

    /** Every file and folder under node_modules, with its size and the time of its last change. */
    const installedFiles = (): string => run('find', ['node_modules', '-printf', '%p %s %T@\n']);

    function scriptorium(...args: readonly string[]): string {
      const env = { ...process.env, NODE_OPTIONS: `--require "${RECORDER}"`, LOADED_FILES: loadedFiles };
      return run(join(project, 'node_modules/.bin/scriptorium'), args, env);
    }

    before(() => {
      mkdirSync(project);
      writeFileSync(join(project, 'package.json'), '{ "name": "application", "version": "1.0.0" }');
      printedByInstall = run(manager.program, [...manager.install, tarball]);
      filesAfterInstall = installedFiles();
    });

    test('has run no install script of the package', () => {
      assert.match(printedByInstall, /added \d+/);
      assert.doesNotMatch(printedByInstall, /^> scriptorium|node-gyp rebuild|build scripts:.*scriptorium/m);
    });

    test("runs the README's example without a compiler", async () => {
      // The lines with npm build a checkout.
      const withoutSetup = (script: string): string => script.replace(/^npm .*$/gm, '');
      await walkThrough('README.md', project, await reservePortBlock(), withoutSetup, { ...process.env, PATH });
    });

    test('names every library that the commands load, in its list of dependencies and in its SBOM', async () => {
      // The demo's nodes have a logger of their own. The help of `node` loads that command's modules, and so pino.
      scriptorium('demo', '--seconds', '2', '--queue-depth', '1');
      scriptorium('node', '--help');
      scriptorium('certificate', 'init', '--dir', 'with-tls');
      const loaded = packagesIn(readFileSync(loadedFiles, 'utf8'));
      for (const name of ['@peculiar/asn1-x509', 'commander', 'hdr-histogram-js', 'node-gyp-build', 'pino'])
        assert.ok(loaded.has(name), `${name} was not loaded from node_modules`);

      const listed = packagesIn(run(manager.program, manager.list));
      const sbom = JSON.parse(run(manager.program, ['sbom', '--sbom-format', 'spdx']));
      const inSbom = new Set(sbom.packages.map(({ name }: { name: string }) => name));
      assert.deepEqual(
        [...loaded].filter((name) => !listed.has(name) || !inSbom.has(name)),
        [],
      );
    });

    test('keeps node_modules unchanged when commands run', async () => {
      await Cluster.with({ scribes: 1, workers: 1, settings: SMALL_SEGMENTS }, async ({ clusterFile }) => {
        assert.match(scriptorium('status', '--cluster', clusterFile), /lease ms/);
      });
      assert.equal(installedFiles(), filesAfterInstall);
    });
  });
