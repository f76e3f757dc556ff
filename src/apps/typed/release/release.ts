/**
 * Converts the state machine that an application or a test passes in to the code that workers run.
 *
 * Workers run a state machine in threads of their own, and a function cannot be sent to another thread. So they need
 * the module that defines the machine. The application may give the module's URL, a built machine, or the value that
 * `defineMachine` returned, which remembers its file. All three ways give the same bundle, with the same checks.
 */
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { ScriptoriumError } from '../../../base/errors.ts';
import { encodeSettings } from '../../../base/machine-settings.ts';
import { bundleModule } from '../../../node/machine/bundle.ts';
import { type Bundle, plainName, withSettings } from '../../../node/machine/code.ts';
import { bundleOfBuilt, isBuiltMachine } from '../../../node/machine/programs/built-machine.ts';
import { wrongPlace } from '../../../node/machine/programs/own-module.ts';
import { originOf, stampOf } from '../runtime/origin.ts';

/** The code that workers run: the URL of the machine's module, and the bundle made from it. */
export interface Release {
  readonly module: URL;
  readonly bundle: Bundle;
}

const BY_URL = "give the URL of its module, such as new URL('./machine.ts', import.meta.url)";

/**
 * Bundles `machine`, and attaches the machine settings `settings` to the bundle. A built machine is already bundled,
 * but can be given settings too. The settings are checked against their schema later, when the code is loaded.
 * Rejects with BAD_OPTION, or with STATE_MACHINE_FAILED if a file of the module is missing or has an error.
 */
export async function releaseOf(machine: unknown, settings?: unknown): Promise<Release> {
  const settingsText = encodeSettings(settings);
  const { module, bundle } = await codeOf(machine);
  return { module, bundle: withSettings(bundle, settingsText) };
}

async function codeOf(machine: unknown): Promise<Release> {
  if (typeof machine === 'function') return await releaseOfDefinition(machine);
  if (isBuiltMachine(machine)) {
    const bundle = bundleOfBuilt(machine);
    return { module: pathToFileURL(join(applicationDirectory(), plainName(machine.file))), bundle };
  }
  const href: unknown = (machine as Partial<URL> | null)?.href;
  if (typeof href !== 'string' || !href.startsWith('file:'))
    refuse(`give the return value of defineMachine or a built machine, or ${BY_URL}`);
  const module = new URL(href);
  return { module, bundle: await bundleModule(module) };
}

async function releaseOfDefinition(machine: object): Promise<Release> {
  const origin = originOf(machine) ?? refuse(`it was not made by defineMachine; ${BY_URL}`);
  const { path, stamp, calls } = origin;
  // `stamp` is the file's modification time and size when `defineMachine` ran, or empty if the file was unreadable.
  if (stamp === '') throw wrongPlace(null, 'the state machine was not defined in a readable file');
  const module = pathToFileURL(path);
  const bundle = await bundleModule(module);
  if (stampOf(path) !== stamp) refuse(`${path} has changed since this process loaded it; restart the process`);
  // `calls` holds the places at which the module has called `defineMachine`. Workers run the machine that the module
  // exports, so if it defines several, they might run a different one from `machine`.
  if (calls.size > 1) refuse(`${path} defines ${calls.size} state machines; give each a module of its own`);
  return { module, bundle };
}

/**
 * Returns the directory from which a built machine's imports of native packages are resolved. Such packages load
 * binaries, and so are not in the bundle.
 *
 * A built machine does not record where its sources were, so this is the directory of the running program. If that
 * program is a tool inside `node_modules`, such as the Next.js server, it is the directory of the surrounding project.
 */
function applicationDirectory(): string {
  const program = process.argv[1];
  return program === undefined ? process.cwd() : dirname(program).replace(/\/node_modules(\/.*)?$/, '/');
}

function refuse(why: string): never {
  throw new ScriptoriumError('BAD_OPTION', `machine: ${why}`);
}
