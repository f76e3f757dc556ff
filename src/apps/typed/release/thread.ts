/**
 * The thread that takes a definition out of its application, and loads the result once. Parsing a large bundle would hold up
 * the application, and loading a state machine replaces globals.
 */
import { parentPort, workerData } from 'node:worker_threads';
import { isScriptoriumError, type ScriptoriumError } from '../../../base/errors.ts';
import { bundleCall } from '../../../node/machine/bundle.ts';
import type { Bundle } from '../../../node/machine/code.ts';
import { loadProgram } from '../../../node/machine/programs/load.ts';
import type { Machine } from '../format/definition.ts';
import { traitsOf } from './traits.ts';

export type Extracted =
  | { readonly href: string; readonly bundle: Bundle; readonly traits: ReadonlyMap<string, string> }
  | Pick<ScriptoriumError, 'code' | 'message'>;

async function extract(): Promise<Extracted> {
  try {
    const { module, bundle } = await bundleCall(workerData.stack, workerData.main);
    const { definition } = (await loadProgram(bundle, module.href)) as Machine;
    return { href: module.href, bundle, traits: traitsOf(definition) };
  } catch (error) {
    if (isScriptoriumError(error)) return { code: error.code, message: error.message };
    return {
      code: 'STATE_MACHINE_FAILED',
      message: `the state machine in ${workerData.stack[0].path} cannot be loaded: ${error}`,
    };
  }
}

parentPort?.postMessage(await extract());
