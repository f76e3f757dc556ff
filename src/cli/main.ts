#!/usr/bin/env node
/** Entry point of `scriptorium`. Imports the rest at run time, so that an incomplete build causes a one-line error. */

/** Says what to do if the program cannot be loaded. Returns null if the error has nothing to do with the build. */
function remedyFor(error: unknown): string | null {
  if (!(error instanceof Error)) return null;
  const reason = error.message.split('\n')[0]!;
  const code = 'code' in error ? error.code : null;
  // An interrupted build leaves out modules, or writes only the beginning of one.
  if (!String(code).endsWith('MODULE_NOT_FOUND') && !(error instanceof SyntaxError)) return null;
  return `the build is not complete: run \`npm run setup\` in a checkout, or install the package again (${reason})`;
}

try {
  const { prepareProcess, runCommandLine } = await import('./command-line.ts');
  prepareProcess();
  process.exitCode = await runCommandLine(process.argv.slice(2), process.env);
} catch (error) {
  const remedy = remedyFor(error);
  if (remedy === null) throw error;
  // The entry is spelled out, because the module with `manualEntry` may be missing too.
  process.stderr.write(`scriptorium: NOT_BUILT: ${remedy} (see docs/reference/errors.md#not_built)\n`);
  process.exitCode = 4;
}
