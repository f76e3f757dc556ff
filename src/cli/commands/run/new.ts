/** `new`: writes a small working project. Its code is an example, which is compiled and tested with this package. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { cp, mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { ScriptoriumError } from '../../../base/errors.ts';
import { PACKAGE_ROOT } from '../../../base/package-root.ts';
import { VERSION } from '../../../base/version.ts';
import { cannotMake, making } from '../../../storage/file-errors.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { abortOnStopSignal } from '../../lifetime.ts';
import { badOption, directoryPath, toggle } from '../../options/options.ts';
import { note, print } from '../../output.ts';

const EXAMPLES = join(PACKAGE_ROOT, 'examples');
/** The example for each kind of project, and the libraries that it needs beside its HTTP server. */
const STARTERS = {
  machine: { folder: 'starter', libraries: ['zod'] },
  log: { folder: 'log-starter', libraries: [] },
};

const SCRIPTS = {
  // The tests get a fresh folder, so that deleted tests do not run, and running copies keep their code.
  test: 'rm -rf dist/tested && tsc --outDir dist/tested && cd dist/tested && node --enable-source-maps --test',
  start: 'tsc && exec node --enable-source-maps dist/server.js',
  cluster: 'tsc && exec node dist/cluster.js',
};

const COMPILER_OPTIONS = {
  strict: true,
  target: 'es2023',
  module: 'nodenext',
  types: ['node'],
  outDir: 'dist',
  sourceMap: true,
  noEmitOnError: true,
  rewriteRelativeImportExtensions: true,
  skipLibCheck: true,
};

/**
 * Returns how the project depends on this package. A version range would not do: the package is in no registry, so npm
 * would install whatever has its name there. The project gets a tarball of an installed package, or a link to a checkout.
 */
async function provideThisPackage(directory: string): Promise<string> {
  const isCheckout = existsSync(join(PACKAGE_ROOT, 'scripts', 'setup.mjs'));
  if (isCheckout) {
    note('The project links to this checkout. To use it on another computer, install the file that `npm pack` makes.');
    return `file:${PACKAGE_ROOT}`;
  }
  note('Packing Scriptorium into the folder vendor…');
  const cwd = join(directory, 'vendor');
  await mkdir(cwd);
  // The flags override the user's own settings of npm.
  const flags = ['--ignore-scripts', '--pack-destination=.', '--dry-run=false', '--loglevel=error'];
  await promisify(execFile)('npm', ['pack', ...flags, PACKAGE_ROOT], { cwd }).catch((cause: Error) =>
    Promise.reject(new Error(`npm could not pack this package: ${cause.message}`, { cause })),
  );
  return `file:vendor/scriptorium-${VERSION}.tgz`;
}

async function writeProject(directory: string, { folder, libraries }: typeof STARTERS.machine): Promise<void> {
  const own = JSON.parse(await readFile(join(PACKAGE_ROOT, 'package.json'), 'utf8'));
  const testedVersionsOf = (...names: string[]) =>
    Object.fromEntries(names.map((name) => [name, own.dependencies[name] ?? own.devDependencies[name]]));
  const writeJson = (name: string, value: object): Promise<void> =>
    writeFile(join(directory, name), `${JSON.stringify(value, null, 2)}\n`);
  await cp(join(EXAMPLES, folder), directory, { recursive: true });
  // Both kinds of project start their three copies with the same script.
  await cp(join(EXAMPLES, 'starter', 'cluster.ts'), join(directory, 'cluster.ts'));
  await writeFile(
    join(directory, '.gitignore'),
    'node_modules/\ndist/\ndata/\narchive/\nrestored/\nsecret\nold-secret\n*.key\n',
  );
  await writeJson('tsconfig.json', { compilerOptions: COMPILER_OPTIONS });
  await writeJson('package.json', {
    private: true,
    type: 'module',
    engines: own.engines,
    scripts: SCRIPTS,
    dependencies: {
      ...testedVersionsOf('@hono/node-server', 'hono', ...libraries),
      scriptorium: await provideThisPackage(directory),
    },
    devDependencies: testedVersionsOf('@types/node', 'typescript'),
  });
}

export const newProject = defineCommand({
  name: 'new',
  examples: ['my-service', 'my-store --store'],
  operands: ['directory'],
  options: {
    directory: directoryPath({
      description: 'Where to write the project: a new or empty directory.',
      defaultValue: '',
    }),
    store: toggle({ description: 'Write a store on the replicated log, instead of a service with a state machine.' }),
  },
  async run({ directory, store }) {
    const starter = STARTERS[store ? 'log' : 'machine'];
    if (!existsSync(EXAMPLES)) throw badOption('this installation has no examples; run `new` from the npm package');
    await making(directory, mkdir(directory, { recursive: true }));
    if ((await readdir(directory)).some((name) => name !== '.git'))
      throw new ScriptoriumError(
        'NOT_EMPTY',
        `${directory} is not empty, so nothing was written; name a new directory`,
      );
    const signal = abortOnStopSignal(
      new ScriptoriumError('ABORTED', 'no project was written', { outcome: 'not-executed' }),
    );
    try {
      await writeProject(directory, starter);
      signal.throwIfAborted();
    } catch (cause) {
      // Half a project would make the next attempt fail as well.
      for (const name of [
        ...(await readdir(join(EXAMPLES, starter.folder))),
        'cluster.ts',
        '.gitignore',
        'tsconfig.json',
        'package.json',
        'vendor',
      ])
        await rm(join(directory, name), { recursive: true, force: true });
      signal.throwIfAborted();
      throw cannotMake(directory, cause);
    }
    print(`The project is in ${directory}, and its README.md explains it. Run these commands there:\n`);
    print('  npm install\n  npm test          # runs the test\n  npm run cluster   # starts three copies');
    return EXIT.done;
  },
});
