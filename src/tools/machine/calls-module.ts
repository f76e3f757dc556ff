/**
 * Loads the module that a user names with `--calls` (docs/guides/benchmarking.md). The module may export:
 * - `commands`, which supplies inputs for the commands of the user's state machine;
 * - `invariants`, functions that check the state of that machine.
 */
import { createRequire } from 'node:module';
import { ScriptoriumError } from '../../base/errors.ts';
import { HOST_REQUIRE } from '../../node/machine/code.ts';
import { textOf } from '../../node/machine/result-writer.ts';

interface CallsModule {
  readonly commands?: object;
  readonly invariants?: Readonly<Record<string, (state: unknown) => unknown>>;
}

export function refuse(why: string): never {
  throw new ScriptoriumError('BAD_OPTION', why);
}

/**
 * Imports the module and validates its exports. `text` is the module bundled as JavaScript, so that a module written in
 * TypeScript loads on every version of Node.js.
 */
export async function importCalls(text: string): Promise<CallsModule> {
  if (!(HOST_REQUIRE in globalThis)) Reflect.set(globalThis, HOST_REQUIRE, createRequire(import.meta.url));
  const url = `data:text/javascript,${encodeURIComponent(`${text}\n//# sourceURL=calls`)}`;
  const module = await import(url).catch((error) => refuse(`--calls cannot be loaded: ${textOf(error)}`));
  const { default: whole, ...named } = module;
  const { commands, invariants, ...others } = { ...whole, ...named };
  for (const name in others) refuse(`--calls exports ${name}, but only \`commands\` and \`invariants\` are allowed`);
  if (typeof invariants === 'function' || Object.values(invariants ?? {}).some((it) => it?.constructor !== Function))
    refuse('--calls: `invariants` must be an object whose values are synchronous functions');
  return { commands, invariants };
}
