/** Builds a state machine beforehand, for an application that is itself bundled or is shipped without its sources. */
import { installedFile } from './installed.ts';

/** Options of `buildMachine`. */
export interface BuildMachineOptions {
  /** The path or file URL of the state machine's module. It may be TypeScript. */
  readonly module: string | URL;
  /** The path or file URL of the module to write. Its name ends in `.js` or `.mjs`. Missing directories are made. */
  readonly out: string | URL;
}

/** What `buildMachine` has written. */
export interface BuildMachineResult {
  /** The hash of the code, as `status` shows it for a machine without settings: 32 hex digits. Workers that bundle the source come to the same. */
  readonly hash: string;
  /** The absolute path of the built module. */
  readonly out: string;
  /** The absolute path of its type declarations, which refer to the source. */
  readonly declarations: string;
}

/**
 * Does what `scriptorium build` does. It bundles a state machine with all that it imports, and writes a module of plain data with
 * type declarations beside it. An application imports that in place of the source, and then needs no bundler at run time.
 * It replaces what an earlier build has written, and no other file.
 * @example
 *   await buildMachine({ module: 'src/seats.ts', out: 'src/seats.built.js' });
 * @throws BAD_OPTION, also if the machine is not a module of its own or uses its host; STATE_MACHINE_FAILED if a file of the
 * module is missing or has an error.
 */
export async function buildMachine(options: BuildMachineOptions): Promise<BuildMachineResult> {
  // No bundler follows this import, so the bundle of an application gains nothing by it.
  const { writeBuiltMachine } = await import(
    /* webpackIgnore: true */ installedFile('embed/write-built-machine.js').href
  );
  return await writeBuiltMachine(options);
}
