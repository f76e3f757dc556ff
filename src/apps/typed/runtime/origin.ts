/**
 * Remembers which module has defined a state machine. An application imports its machine and passes that object to
 * `startNode`. But a worker loads a machine from a file, so `startNode` must be able to find the file from the object.
 * The call stack of `defineMachine` reveals that file.
 */
import { statSync } from 'node:fs';
import { isAbsolute } from 'node:path';
import { fileURLToPath } from 'node:url';
import { runInNewContext } from 'node:vm';
import { DEFINED_MACHINE } from '../../../node/machine/programs/exported-machine.ts';

const MAX_FRAMES = 64;

export interface Origin {
  /**
   * The module whose top level has called `defineMachine`, directly or through helpers. Empty if the stack names no
   * file.
   */
  readonly path: string;
  /** The file's stamp (see `stampOf`) when `defineMachine` was called. It shows whether the file was edited since. */
  readonly stamp: string;
  /**
   * The places in that file, as `line:column`, at which a machine was defined. The set grows while the module runs. Its
   * size shows whether the file defines more than one machine.
   */
  readonly calls: ReadonlySet<string>;
}

/**
 * The newest origin for each path. All machines that a file defines share one origin, until the file is edited. If a
 * test runner runs the module again, `calls` does not grow, because the machines are defined at the same places.
 */
const origins = new Map<string, Origin & { readonly calls: Set<string> }>();

/** Records on `machine` which module is defining it. `define` is `defineMachine`, which must be on the call stack. */
export function markOrigin<Machine extends object>(machine: Machine, define: (given: never) => unknown): Machine {
  const site = siteOfModule(stackBelow(define));
  const path = pathOf(site) ?? '';
  const stamp = stampOf(path);
  let origin = origins.get(path);
  if (origin?.stamp !== stamp) origin = { path, stamp, calls: new Set() };
  origins.set(path, origin);
  origin.calls.add(`${site?.getLineNumber()}:${site?.getColumnNumber()}`);
  return Object.defineProperty(machine, DEFINED_MACHINE, { value: origin });
}

/** Returns the origin of a machine, or undefined if `defineMachine` did not make it. */
export const originOf = (machine: object): Origin | undefined => Reflect.get(machine, DEFINED_MACHINE);

/** Returns the modification time and size of a file as text, or an empty string if the file cannot be read. */
export function stampOf(path: string): string {
  try {
    const { mtimeMs, size } = statSync(path);
    return `${mtimeMs} ${size}`;
  } catch {
    return '';
  }
}

/**
 * Finds the stack frame of the module that defines the machine. From the innermost frame outwards, the stack has:
 * 1. helper functions, if any;
 * 2. the top level of the module, which is the wanted frame;
 * 3. the module's loader, which is Node.js or a test runner in `node_modules`.
 *
 * So this function cuts the stack at the first frame that belongs to Node.js. Of the frames before the cut, it takes
 * the outermost one that is not in `node_modules`.
 */
function siteOfModule(stack: readonly NodeJS.CallSite[]): NodeJS.CallSite | undefined {
  const end = stack.findIndex((site) => site.isAsync() || site.getFileName()?.startsWith('node:'));
  const inFiles = stack.slice(0, end < 0 ? undefined : end).filter((site) => pathOf(site) !== null);
  const ofUser = inFiles.findLast((site) => !pathOf(site)?.includes('/node_modules/'));
  // If the machine comes from an installed package, take the first frame without a function name: a module's top level.
  return ofUser ?? inFiles.find((site) => !site.getFunctionName());
}

function pathOf(site: NodeJS.CallSite | undefined): string | null {
  const file = site?.getFileName();
  if (file?.startsWith('file:///')) return fileURLToPath(file);
  return file && isAbsolute(file) ? file : null;
}

function stackBelow(callee: (given: never) => unknown): readonly NodeJS.CallSite[] {
  // The flag --frozen-intrinsics forbids configuring `Error`. A new context has an `Error` that is not frozen.
  const Tracer: ErrorConstructor = Object.isFrozen(Error) ? runInNewContext('Error') : Error;
  const { prepareStackTrace, stackTraceLimit } = Tracer;
  try {
    Object.assign(Tracer, { prepareStackTrace: (_: Error, sites: unknown) => sites, stackTraceLimit: MAX_FRAMES });
    const holder: { stack?: unknown } = new Tracer();
    Tracer.captureStackTrace(holder, callee);
    return Array.isArray(holder.stack) ? holder.stack : [];
  } finally {
    Object.assign(Tracer, { prepareStackTrace, stackTraceLimit });
  }
}
