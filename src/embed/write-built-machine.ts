/**
 * The implementation of `buildMachine` and `scriptorium build`. It bundles a state machine, and writes the bundle and
 * its type declarations to files. It overwrites only files that an earlier build has written.
 */
import { existsSync } from 'node:fs';
import { mkdir, readFile, rename, writeFile } from 'node:fs/promises';
import { basename, dirname, relative, resolve } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { ScriptoriumError } from '../base/errors.ts';
import { optionsCheck, required, rule } from '../base/options.ts';
import { bundleModule } from '../node/machine/bundle.ts';
import { runtimeOf } from '../node/machine/code.ts';
import { isBuiltModule, printBuiltModule } from '../node/machine/programs/built-machine.ts';
import type { BuildMachineOptions, BuildMachineResult } from './build-machine.ts';

const DECLARATIONS_FIRST_LINE = '// The types of a state machine, made by `scriptorium build`.\n';
/** Matches both forms in which esbuild prints a default export. */
const DEFAULT_EXPORT = /^export default |^ {2}\S+ as default,?$/m;

const PATH = required(
  rule('a path or a file URL', (value) =>
    typeof value === 'string' ? value !== '' : value instanceof URL && value.protocol === 'file:',
  ),
);
const checkOptions = optionsCheck<BuildMachineOptions>({ module: PATH, out: PATH });

const pathOf = (given: string | URL): string => (typeof given === 'string' ? resolve(given) : fileURLToPath(given));

export async function writeBuiltMachine(options: BuildMachineOptions): Promise<BuildMachineResult> {
  checkOptions(options);
  const source = pathOf(options.module);
  const out = pathOf(options.out);
  if (!/\.m?js$/.test(out)) refuse(`the name of ${out} must end in .js or .mjs`);
  if (out === source) refuse(`${out} is the source module itself; choose another name`);
  const declarations = out.replace(/\.(m?)js$/, '.d.$1ts');
  if (existsSync(out) && !(await isBuiltModule(out))) refuseToReplace(out);
  if (existsSync(declarations) && !(await readFile(declarations, 'utf8')).startsWith(DECLARATIONS_FIRST_LINE))
    refuseToReplace(declarations);

  const bundle = await bundleModule(pathToFileURL(source));
  // Refuse a module without a state machine now, before it is deployed. A build does not run the module, so it can only
  // check the text. That must have a default export, or use one of scriptorium's runtimes, as a typed machine does.
  if ((await runtimeOf(bundle)) === null && !DEFAULT_EXPORT.test(bundle.text))
    throw new ScriptoriumError('BAD_OPTION', `${source} has no state machine; specify the module that exports yours`);
  await mkdir(dirname(out), { recursive: true });
  await replaceFile(declarations, printDeclarations(relative(dirname(out), source)));
  await replaceFile(out, printBuiltModule(bundle, basename(source)));
  return { hash: bundle.hash, out, declarations };
}

/**
 * Returns the text of the declaration file. `source` is the path from that file to the machine's module.
 * In the import, an ending such as `.ts` becomes `.js`, because TypeScript resolves `.js` under all compiler settings.
 */
function printDeclarations(source: string): string {
  const specifier = `${source.startsWith('../') ? '' : './'}${source.replace(/\.([cm]?)tsx?$/, '.$1js')}`;
  return `${DECLARATIONS_FIRST_LINE}import type { BuiltMachine, ExportedMachine } from 'scriptorium/machine';
import type * as source from ${JSON.stringify(specifier)};

declare const machine: BuiltMachine<ExportedMachine<typeof source>>;
export default machine;
`;
}

/** Writes a file atomically, so that a bundler that watches the file never reads half of it. */
async function replaceFile(path: string, text: string): Promise<void> {
  const temporary = `${path}.${process.pid}.tmp`;
  await writeFile(temporary, text);
  await rename(temporary, path);
}

function refuseToReplace(path: string): never {
  refuse(`${path} exists, and was not made by \`scriptorium build\`; choose another name, or remove that file`);
}

function refuse(why: string): never {
  throw new ScriptoriumError('BAD_OPTION', `out: ${why}`);
}
