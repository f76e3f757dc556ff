/**
 * Hides the host from a machine that was not bundled, which is the case only in `testMachine`.
 *
 * A worker needs no such guard. Its bundler refuses a machine whose own files name `process.env` or a similar global,
 * and gives libraries an empty environment (node/machine/programs/host-access.ts). This file applies the same two rules
 * at the moment of the access.
 */
import { ALLOWED_PROCESS_PROPERTIES, HOST_GLOBALS } from '../../../node/machine/programs/host-access.ts';
import { callerIn, tracedError } from './frames.ts';
import { patch } from './patches.ts';
import { isInMachine, refuse } from './scope.ts';

const REMEDY = 'read such values in the application, and give them to the machine as settings';

/** Throws if the user's code of a machine makes this access. Otherwise returns whether a library in a machine does. */
function isByLibrary(what: string): boolean {
  const caller = isInMachine() ? callerIn(tracedError()) : 'host';
  return caller === 'user' ? refuse(what, REMEDY) : caller === 'library';
}

export function guardHost(): void {
  const { env } = process;
  // The proxy is on the environment itself, because `import { env } from 'node:process'` bypasses the global `process`.
  const visible = (): NodeJS.ProcessEnv => (isByLibrary('process.env') ? {} : env);
  const hidden = new Proxy(env, {
    get: (_, key) => Reflect.get(visible(), key),
    has: (_, key) => Reflect.has(visible(), key),
    ownKeys: () => Reflect.ownKeys(visible()),
    set: (_, key, value) => Reflect.set(visible(), key, value),
  });
  patch(process, 'env', { value: hidden });
  for (const name of HOST_GLOBALS) {
    // `fetch` has a guard of its own.
    if (name === 'fetch' || !Object.hasOwn(globalThis, name)) continue;
    const original = Object.getOwnPropertyDescriptor(globalThis, name)!;
    // Some of these globals load a module or print a warning when they are first read, so read them only on demand.
    let guarded: unknown;
    patch(globalThis, name, {
      get: () => (guarded ??= guardUse(name, original.get?.call(globalThis) ?? original.value)),
    });
  }
}

/** Returns a proxy that refuses the user's code any use of the global `name`. A `typeof` is no use. */
function guardUse(name: string, value: unknown): unknown {
  if (Object(value) !== value) return value;
  return new Proxy(value as new () => object, {
    get(target, key) {
      const isAllowed = typeof key === 'symbol' || (name === 'process' && ALLOWED_PROCESS_PROPERTIES.includes(key));
      if (!isAllowed) isByLibrary(`${name}.${key}`);
      return Reflect.get(target, key);
    },
    construct(target, given) {
      isByLibrary(name);
      return Reflect.construct(target, given);
    },
  });
}
