import { isScriptoriumError } from '../../src/base/errors.ts';

/** How a call ended: `done`, or the outcome that its error claims. */
export async function ending(call: Promise<unknown>): Promise<string> {
  try {
    await call;
    return 'done';
  } catch (error) {
    if (!isScriptoriumError(error)) throw error;
    return error.outcome;
  }
}
