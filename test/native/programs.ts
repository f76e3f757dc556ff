/** Builds and runs the native test and fuzz programs. Each prints a line `ok - NAME` for every test that passes. */

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { ROOT } from '../harness/root.ts';

export interface Outcome {
  readonly passed: readonly string[];
  readonly output: string;
  readonly status: number | null;
}

/** Runs `native/<folder>/run.sh` with these arguments, and waits for it to exit. */
export async function runScript(
  folder: 'test' | 'fuzz',
  given: readonly string[],
  environment: Readonly<Record<string, string>> = {},
): Promise<Outcome> {
  const child = spawn(join(ROOT, 'native', folder, 'run.sh'), given, {
    cwd: ROOT,
    env: { ...process.env, ...environment },
  });
  const lines: string[] = [];
  const ended = new Promise<number | null>((resolve, reject) => {
    child.once('error', reject);
    child.once('close', resolve);
  });
  for (const stream of [child.stdout, child.stderr]) createInterface(stream).on('line', (line) => lines.push(line));
  const status = await ended;
  const passed = lines.filter((line) => line.startsWith('ok - ')).map((line) => line.slice('ok - '.length));
  return { passed, output: lines.join('\n'), status };
}

/** Builds what `runScript` would run. Programs are built much faster together than one by one. */
export async function build(...[folder, given, environment]: Parameters<typeof runScript>): Promise<void> {
  const { status, output } = await runScript(folder, given, { ...environment, BUILD_ONLY: '1' });
  assert.equal(status, 0, output);
}

/** Lists the programs in `native/<folder>`, which are the files named `*_test.cc` or `*_fuzz.cc`. */
export function programsOf(folder: 'test' | 'fuzz'): string[] {
  return readdirSync(join(ROOT, 'native', folder))
    .filter((name) => name.endsWith(`_${folder}.cc`))
    .map((name) => name.slice(0, -'.cc'.length));
}
