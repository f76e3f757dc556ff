/** Shows on standard error how far each step of a long work has come. */
import { progressLine } from './output.ts';

/** A line for each twentieth of a step, so that a log file stays short. */
export function stepProgress(): (step: string, share: number) => void {
  const line = progressLine();
  let shown = '';
  return (step, share) => {
    const text = `${step}: ${5 * Math.floor(20 * share)} %`;
    if (text === shown) return;
    shown = text;
    line.update(text);
    if (share >= 1) line.end();
  };
}
