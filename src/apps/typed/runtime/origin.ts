/** Remembers which module has made a state machine, so that a test can hand it to workers, which load modules. */
import { isAbsolute } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';

/** A test runner may have its own copy of this file. */
const ORIGIN = Symbol.for('scriptorium.origin');
const MAX_FRAMES = 32;

export interface Origin {
  readonly module: URL;
  /** Where in the module a state machine was made. If there are several, nobody knows which is the default export. */
  readonly locations: Set<string>;
}

const origins = new Map<string, Origin>();

/** Notes the module whose top-level code is running. That need not be the caller's: a helper may make the machine. */
export function noteOrigin(factory: object): void {
  const site = callSites().find(isModuleBody);
  const file = site?.getFileName() ?? '';
  if (site === undefined || !(file.startsWith('file:') || isAbsolute(file))) return;
  // Loaders add a query to the URL of a module that they load again.
  const module = pathToFileURL(file.startsWith('file:') ? fileURLToPath(file) : file);
  const origin = origins.get(module.href) ?? { module, locations: new Set() };
  origins.set(module.href, origin);
  origin.locations.add(`${site.getLineNumber()}:${site.getColumnNumber()}`);
  Object.defineProperty(factory, ORIGIN, { value: origin });
}

/** Undefined if nothing was noted, or the module is no file. */
export const originOf = (factory: object): Origin | undefined => Reflect.get(factory, ORIGIN);

/** Node.js and test runners wrap a module in a function that begins in its first line, or before it. */
const isModuleBody = (site: NodeJS.CallSite): boolean =>
  !site.getFunctionName() &&
  ((site as { getEnclosingLineNumber?(): number | null }).getEnclosingLineNumber?.() ?? 1) <= 1;

/** The frames as V8 has them: the text of a stack is rewritten by source maps and test runners. */
function callSites(): NodeJS.CallSite[] {
  const { prepareStackTrace, stackTraceLimit } = Error;
  try {
    Error.prepareStackTrace = (_, sites) => sites;
    Error.stackTraceLimit = MAX_FRAMES;
    const holder: { stack?: NodeJS.CallSite[] } = {};
    Error.captureStackTrace(holder, callSites);
    return Array.isArray(holder.stack) ? holder.stack : [];
  } finally {
    Object.assign(Error, { prepareStackTrace, stackTraceLimit });
  }
}
