/** Builds a state machine beforehand, for an application that is itself bundled or is shipped without its sources. */
import { installedFile } from './installed.ts';

/** Options of `buildMachine`. */
export interface BuildMachineOptions {
  /** The path or file URL of the state machine's module. It may be TypeScript. */
  readonly module: string | URL;
  /** The path or file URL of the module to write. It must end in `.js` or `.mjs`. Missing directories are created. */
  readonly out: string | URL;
}

/** The result of `buildMachine`. */
export interface BuildMachineResult {
  /**
   * The hash of the code, as 32 hex digits. Workers that bundle the source themselves compute the same hash. If the
   * machine has no settings, `scriptorium status` shows this hash too.
   */
  readonly hash: string;
  /** The absolute path of the built module. */
  readonly out: string;
  /** The absolute path of the built module's type declarations, which refer to the source. */
  readonly declarations: string;
}

/**
 * Bundles a state machine with all its imports, like `scriptorium build`. Writes a module that holds the bundle as
 * data, and type declarations for that module. An application imports the built module in place of the source, and then
 * needs no bundler at run time. Files from an earlier build are replaced, but no other file is overwritten.
 * @example
 *   await buildMachine({ module: 'src/seats.ts', out: 'src/seats.built.js' });
 * @throws BAD_OPTION if an option is wrong, if the machine is not in a module of its own, or if the machine accesses
 * its environment, such as `process.env`. STATE_MACHINE_FAILED if a file of the module is missing or has an error.
 */
export async function buildMachine(options: BuildMachineOptions): Promise<BuildMachineResult> {
  // Bundlers cannot follow this import, so the build code does not end up in an application's bundle.
  const { writeBuiltMachine } = await import(
    /* webpackIgnore: true */ installedFile('embed/write-built-machine.js').href
  );
  return await writeBuiltMachine(options);
}
