/** Programs that only some machines have. */
import { spawnSync } from 'node:child_process';

/** Why a test that needs `program` is skipped, or false. In CI nothing is skipped: the test fails there instead. */
export function missing(program: string): string | false {
  if (process.env.CI !== undefined || spawnSync('which', [program]).status === 0) return false;
  return `${program} is not installed`;
}
