/** Skips tests that need a program which is not installed. */
import { spawnSync } from 'node:child_process';

export const isInstalled = (program: string): boolean => spawnSync('which', [program]).status === 0;

/** Returns the reason to skip a test that needs `program`, or false. In CI nothing is skipped, so the test fails. */
export const missing = (program: string): string | false =>
  process.env.CI === undefined && !isInstalled(program) && `${program} is not installed`;
