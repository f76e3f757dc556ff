/** Runs one command or query for `checkMachine`, and describes how the call ended. */
import { textOf } from '../../../node/machine/result-writer.ts';
import { decodeOutcomes, OUTCOME, type RefusalFields } from '../../typed/format/calls.ts';
import { decodeValue } from '../../typed/values/index.ts';
import { show } from './show.ts';
import type { Outcome } from './steps.ts';

/**
 * Runs `call`, and returns its result in two forms. `answer` is the full result, as hex or as the text of the error,
 * and is used to compare runs. `outcome` is for display, and may be shortened.
 */
export function observe(isTyped: boolean, call: () => Uint8Array | undefined): { outcome: Outcome; answer: string } {
  try {
    const answer = call() ?? new Uint8Array(0);
    const outcome: Outcome = isTyped ? typedOutcome(answer) : { ending: 'returned', text: `returns ${show(answer)}` };
    return { outcome, answer: Buffer.from(answer).toString('hex') };
  } catch (error) {
    return { outcome: { ending: 'failed', text: `throws ${textOf(error)}` }, answer: textOf(error) };
  }
}

function typedOutcome(answer: Uint8Array): Outcome {
  const { status, value: bytes } = decodeOutcomes(answer, 1)[0]!;
  const value = decodeValue(bytes);
  if (status === OUTCOME.returned) return { ending: 'returned', text: `returns ${show(value)}` };
  if (status === OUTCOME.invalid) return { ending: 'invalid', text: `is invalid: ${show(value)}` };
  if (status !== OUTCOME.refused)
    return { ending: 'failed', text: `throws ${typeof value === 'string' ? value : show(value)}` };
  const { code, data } = value as RefusalFields;
  return { ending: 'refused', code, text: `is refused with ${code}${data === undefined ? '' : ` ${show(data)}`}` };
}
