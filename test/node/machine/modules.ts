/** Modules that a test writes, and the identity that a worker gives to one. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import type { TestContext } from 'node:test';
import type { MachineCode } from '../../../src/core/types.ts';
import { CodeLibrary } from '../../../src/node/machine/programs/library.ts';

export const codeOf = async (module: URL): Promise<MachineCode> => (await CodeLibrary.open({ module })).own;

/** Returns the directory, which is removed after the test. */
export function writeModules(
  context: TestContext,
  files: Record<string, string>,
  directory = mkdtempSync(join(tmpdir(), 'modules-')),
): string {
  context.after(() => rmSync(directory, { recursive: true, force: true }));
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), text);
  }
  return directory;
}
