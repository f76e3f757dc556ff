/** Turns what a test names as its state machine into the code that workers run. */
import { fileURLToPath } from 'node:url';
import { type Bundle, bundleModule } from '../../hosting.ts';
import { ScriptoriumError } from '../../service.ts';
import { originOf } from '../typed/runtime/origin.ts';

export interface Release {
  readonly module: URL;
  readonly bundle: Bundle;
}

const BY_URL = "give the URL of its module, such as new URL('./machine.ts', import.meta.url)";
/** How esbuild ends a bundle that has a default export, with or without whitespace. */
const DEFAULT_EXPORT = /(^|[;}])(export default |export ?\{[^}]* as default\b)/m;

/** Rejects with BAD_OPTION, or with STATE_MACHINE_FAILED if a file of the module is missing or has an error. */
export async function releaseOf(machine: unknown): Promise<Release> {
  const module = moduleOf(machine);
  const bundle = await bundleModule(module);
  if (DEFAULT_EXPORT.test(bundle.text)) return { module, bundle };
  const why = 'workers load a state machine from a file of its own, as the default export';
  throw new ScriptoriumError('BAD_OPTION', `machine: ${fileURLToPath(module)} has no default export; ${why}`);
}

function moduleOf(machine: unknown): URL {
  if (typeof machine === 'function') {
    const origin = originOf(machine);
    if (origin?.locations.size === 1) return origin.module;
    const why =
      origin === undefined
        ? 'it was not made by defineMachine while a module was loaded'
        : `${fileURLToPath(origin.module)} makes ${origin.locations.size} state machines`;
    throw new ScriptoriumError('BAD_OPTION', `machine: ${why}; give it a file of its own, or ${BY_URL}`);
  }
  const href: unknown = (machine as Partial<URL> | null)?.href;
  if (typeof href === 'string' && href.startsWith('file:')) return new URL(href);
  throw new ScriptoriumError('BAD_OPTION', `machine: give what defineMachine has returned, or ${BY_URL}`);
}
