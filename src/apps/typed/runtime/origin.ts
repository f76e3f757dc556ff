/** Remembers where a state machine was defined, so that its code can be handed to workers, which load modules. */
import { statSync } from 'node:fs';
import { isAbsolute } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { CallLocation } from '../../../node/machine/code.ts';

/** A test runner or a bundle may have its own copy of this file. */
const ORIGIN = Symbol.for('scriptorium/machine#defineMachine');
const MAX_FRAMES = 16;

export interface Frame extends CallLocation {
  /** The file's `stampOf` when the call was made. */
  readonly stamp: string;
}

/** The call of `define` and those that have led to it, as far as they are in files. */
export function traceOrigin(define: (given: never) => unknown): readonly Frame[] {
  const sites = stackBelow(define, (_, all) => all);
  const frames: Frame[] = [];
  let printed: string[] | undefined;
  for (const site of Array.isArray(sites) ? (sites as NodeJS.CallSite[]) : []) {
    const path = pathOf(site.getFileName());
    if (path === null) break;
    // tsx and test runners run other text than the file has, and correct the places only in a printed stack.
    printed ??= String(stackBelow(define, Error.prepareStackTrace))
      .split(/\n\s+at /)
      .slice(1);
    const [, file, ...place] = /(?:^|[( ])((?:file:)?\/.*):(\d+):(\d+)\)?$/.exec(printed[frames.length] ?? '') ?? [];
    const [line, column] = pathOf(file) === path ? place : [site.getLineNumber(), site.getColumnNumber()];
    frames.push({ path, line: Number(line), column: Number(column), stamp: stampOf(path) });
  }
  return frames;
}

/** Undefined unless `defineMachine` has made it. */
export const originOf = (factory: object): readonly Frame[] | undefined => Reflect.get(factory, ORIGIN);

/** Changes when the file is written. Empty if it cannot be read. */
export function stampOf(path: string): string {
  try {
    const { mtimeMs, size } = statSync(path);
    return `${mtimeMs} ${size}`;
  } catch {
    return '';
  }
}

function pathOf(file: string | null | undefined): string | null {
  if (file?.startsWith('file:///')) return fileURLToPath(file);
  return file && isAbsolute(file) ? file : null;
}

function stackBelow(callee: (given: never) => unknown, prepare: typeof Error.prepareStackTrace): unknown {
  const { prepareStackTrace, stackTraceLimit } = Error;
  try {
    Object.assign(Error, { prepareStackTrace: prepare, stackTraceLimit: MAX_FRAMES });
    const holder: { stack?: unknown } = {};
    Error.captureStackTrace(holder, callee);
    return holder.stack;
  } finally {
    Object.assign(Error, { prepareStackTrace, stackTraceLimit });
  }
}
