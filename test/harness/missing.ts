/** Skips tests that need a program which is not installed. */
import { spawnSync } from 'node:child_process';

/** Returns the reason to skip a test that needs `program`, or false. In CI nothing is skipped, so the test fails. */
export function missing(program: string): string | false {
  if (process.env.CI !== undefined || spawnSync('which', [program]).status === 0) return false;
  return `${program} is not installed`;
}
