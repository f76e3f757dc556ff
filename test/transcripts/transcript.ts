/**
 * A transcript is a text file that tests the cores step by step. Lines that begin with `#` are comments, and the first
 * is the test's name. Lines that begin with `>` are commands (commands.ts). The lines after a command are its output:
 * what the cores did. Playing a transcript keeps the comments and commands, and regenerates the output.
 */
import { type Cores, realCores } from '../sim/cores.ts';
import { carryOut } from './commands.ts';
import { Stage } from './stage.ts';

/** Returns the first line, which names the behaviour that the transcript shows. */
export const titleOf = (text: string): string => (text.split('\n', 1)[0] ?? '').replace(/^#\s*/, '');

/** Returns `text` with regenerated output. Throws if a command fails or an expectation does not hold. */
export function play(text: string, cores: Cores = realCores): string {
  const stage = new Stage(cores);
  const before = { shown: [] as readonly string[] };
  const lines: string[] = [];
  for (const [at, line] of text.split('\n').entries()) {
    if (line === '' || line.startsWith('#')) lines.push(line);
    if (!line.startsWith('> ')) continue;
    lines.push(line);
    try {
      lines.push(...carryOut(stage, line.slice(2).trim(), before));
    } catch (error) {
      throw new Error(`line ${at + 1}, ${line}: ${error instanceof Error ? error.message : String(error)}`, {
        cause: error,
      });
    }
  }
  return `${lines.join('\n').trimEnd()}\n`;
}

/** How many expectations a transcript has. */
export const expectationsIn = (text: string): number =>
  text.split('\n').filter((line) => line.startsWith('> expect ')).length;
