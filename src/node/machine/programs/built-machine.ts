/**
 * Writes and reads the file format of a built machine.
 *
 * A worker normally bundles a machine from its source module. That module does not exist if the application is itself
 * bundled, or is shipped without sources. `scriptorium build` therefore writes the finished bundle as a module that
 * exports only plain data. The machine's code is a single string in that data. Bundlers and minifiers leave a string's
 * value alone, so the code keeps its hash. docs/internals/built-machine.md has the format.
 */
import { open, readFile } from 'node:fs/promises';
import { ScriptoriumError } from '../../../base/errors.ts';
import type { Bundle } from '../code.ts';
import { checkedBundleOf } from './stored-bundle.ts';

const FORMAT = 1;
/** Identifies the file. The line ending is left out, because Git may have changed it to CRLF. */
const FIRST_LINE = '// A state machine, made by `scriptorium build`. Do not edit or format this file.';
const EXPORT = 'export default ';

/**
 * A state machine that `scriptorium build` or `buildMachine` has made. Give it to `startNode` in place of the machine
 * itself. `Of` is the type of that machine, from which `node.commands` gets its types.
 */
export interface BuiltMachine<Of = unknown> extends Omit<Bundle, 'settings'> {
  /** The version of this format. */
  readonly builtMachine: number;
  /** The name of the source file, for messages. */
  readonly file: string;
  /** Carries the machine's type for the compiler. It is never set at run time. */
  readonly types?: Of;
}

export const isBuiltMachine = (value: unknown): value is BuiltMachine =>
  typeof value === 'object' && value !== null && 'builtMachine' in value;

/** Returns the text of the module that holds `bundle`. `file` is the name of the machine's source file. */
export function printBuiltModule({ hash, text, map, packages }: Bundle, file: string): string {
  const built: BuiltMachine = { builtMachine: FORMAT, file, hash, packages, text, map };
  return `${FIRST_LINE}\n${EXPORT}${JSON.stringify(built)};\n`;
}

/**
 * Returns the bundle in a built machine. Throws BAD_OPTION if the built machine has an unknown format or does not match
 * its hash. `what` is the subject of the error message.
 */
export function bundleOfBuilt(built: BuiltMachine, what = 'the built state machine'): Bundle {
  if (built.builtMachine !== FORMAT)
    refuse(`${what} has format ${built.builtMachine}, but this version of scriptorium reads only format ${FORMAT}`);
  const bundle = typeof built.file === 'string' ? checkedBundleOf(built, built.hash) : null;
  return bundle ?? refuse(`${what} was changed after it was built`);
}

/** Whether the file at `path` was written by `printBuiltModule`, judging by its first line. */
export async function isBuiltModule(path: string): Promise<boolean> {
  const file = await open(path);
  try {
    const { buffer } = await file.read(Buffer.alloc(FIRST_LINE.length));
    return buffer.toString() === FIRST_LINE;
  } finally {
    await file.close();
  }
}

/** Reads the bundle from a built machine's file without running it. Rejects with BAD_OPTION, like `bundleOfBuilt`. */
export async function readBuiltModule(path: string): Promise<Bundle> {
  const text = await readFile(path, 'utf8');
  let built: BuiltMachine;
  try {
    built = Object(JSON.parse(text.slice(text.indexOf(EXPORT) + EXPORT.length, text.lastIndexOf(';'))));
  } catch {
    refuse(`${path} was changed after it was built`);
  }
  return bundleOfBuilt(built, path);
}

function refuse(problem: string): never {
  throw new ScriptoriumError('BAD_OPTION', `${problem}; make it again with \`scriptorium build\``);
}
