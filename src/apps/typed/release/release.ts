/** Turns what an application or a test names as its state machine into the code that workers run. */
import { readFileSync } from 'node:fs';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { ScriptoriumError } from '../../../base/errors.ts';
import { bundleModule } from '../../../node/machine/bundle.ts';
import type { Bundle } from '../../../node/machine/code.ts';
import type { Machine } from '../format/definition.ts';
import { type Frame, originOf, stampOf } from '../runtime/origin.ts';
import { startThread } from './start-thread.ts';
import type { Extracted } from './thread.ts';
import { traitsOf } from './traits.ts';

export interface Release {
  readonly module: URL;
  readonly bundle: Bundle;
  /** In place of the name of `module`, if that is the application's file, which each build may call differently. */
  readonly name?: string;
}

const BY_URL = "give the URL of its module, such as new URL('./machine.ts', import.meta.url)";
/** How esbuild ends a bundle that has a default export, with or without whitespace. */
const DEFAULT_EXPORT = /(^|[;}])(export default |export ?\{[^}]* as default\b)/m;
/** Code that starts servers, or has a copy of this package, is more than a state machine. */
const APPLICATION =
  /\b(startNode|startWorker|testCluster|checkMachine|createServer)(\)?\(| as |:)|\.listen\(|scriptorium\/machine#/;
/** What stands on the line before a call whose value is exported, or gets a name. */
const STATEMENT =
  /^\s*(?:export default|(?:module\.exports|exports\.default) =|(?:export )?(?:const|var) (\w+)(?::[^=]+)? =) (?:\(0, )?[\w.]*\)?$/;

/** Rejects with BAD_OPTION, or with STATE_MACHINE_FAILED if a file of the module is missing or has an error. */
export async function releaseOf(machine: unknown): Promise<Release> {
  if (typeof machine === 'function') return await releaseOfDefinition(machine as Machine);
  const href: unknown = (machine as Partial<URL> | null)?.href;
  if (typeof href !== 'string' || !href.startsWith('file:'))
    refuse(`give what defineMachine has returned, or ${BY_URL}`);
  const module = new URL(href);
  const bundle = await bundleModule(module);
  if (DEFAULT_EXPORT.test(bundle.text)) return { module, bundle };
  refuse(`${fileURLToPath(module)} has no default export; export the state machine so, or give it in place of the URL`);
}

async function releaseOfDefinition(machine: Machine): Promise<Release> {
  const stack = originOf(machine) ?? refuse(`it was not made by defineMachine; ${BY_URL}`);
  if (!stack[0]?.stamp) refuse(`workers take its code from the file that defines it, and there is none; ${BY_URL}`);
  const checkUnchanged = (): void => {
    const changed = stack.find(({ path, stamp }) => stampOf(path) !== stamp);
    if (changed) refuse(`${changed.path} has changed since this process loaded it; start the process again`);
  };
  checkUnchanged();
  const release = (await wholeModuleOf(stack)) ?? (await extract(machine, stack));
  checkUnchanged();
  return release;
}

/** The default export of a file of its own is bundled as the command line does it, so that both have one hash. */
async function wholeModuleOf(stack: readonly Frame[]): Promise<Release | null> {
  for (const { path, line, column, stamp } of stack) {
    const text = stamp === '' ? '' : readFileSync(path, 'utf8');
    const before = text.split('\n')[line - 1]?.slice(0, column - 1) ?? '';
    // A helper may make the machine. Any other function may have made several.
    if (/(\breturn|=>|^) +(\(0, )?[\w.]*\)?$/.test(before)) continue;
    const [statement, name] = STATEMENT.exec(before) ?? [];
    const exported = new RegExp(
      `^(export default|module\\.exports =|exports\\.default =) ${name};?$|\\b${name} as default\\b`,
      'm',
    );
    if (statement === undefined || (name !== undefined && (/^\s/.test(statement) || !exported.test(text)))) break;
    const module = pathToFileURL(path);
    // The bundle decides, since it has the imports and no comments. That of a whole application may fail.
    const bundle = await bundleModule(module).catch((error) => (APPLICATION.test(text) ? null : Promise.reject(error)));
    return bundle === null || APPLICATION.test(bundle.text) ? null : { module, bundle };
  }
  return null;
}

async function extract({ definition }: Machine, stack: readonly Frame[]): Promise<Release> {
  const thread = startThread(new URL('./thread.js', import.meta.url), { stack, main: process.argv[1] });
  const extracted = await new Promise<Extracted>((resolve) => {
    const fail = (why: unknown): void =>
      resolve({
        code: 'STATE_MACHINE_FAILED',
        message: `the state machine in ${stack[0]?.path} cannot be loaded: ${why}`,
      });
    thread
      .on('message', resolve)
      .on('error', fail)
      .on('exit', () => fail('its thread has ended'));
  });
  await thread.terminate();
  if ('code' in extracted) throw new ScriptoriumError(extracted.code, extracted.message, { outcome: 'not-executed' });
  const { href, bundle, traits } = extracted;
  const different = [...traitsOf(definition)].find(([name, value]) => traits.get(name) !== value);
  if (different === undefined) return { module: new URL(href), bundle, name: `${definition.name}.js` };
  const why = `apart from the rest of ${fileURLToPath(href)}, it differs in ${different[0]}`;
  refuse(`${why}; let it depend on constants only, or make it the default export of a file of its own`);
}

function refuse(why: string): never {
  throw new ScriptoriumError('BAD_OPTION', `machine: ${why}`);
}
