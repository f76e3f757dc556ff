/** Makes a module of one call in an application. docs/decisions/0116-inline-machines.md has the reasons and the limits. */
import { realpathSync } from 'node:fs';
import { basename } from 'node:path';
import { ScriptoriumError } from '../../../base/errors.ts';
import type { CallLocation } from '../code.ts';
import type { Esbuild } from '../programs/esbuild.ts';
import { flatten, type Position } from './flatten.ts';
import { print } from './print.ts';
import { Slice, Unsliceable } from './slice.ts';
import { Steps } from './steps.ts';
import { type Node, Syntax } from './syntax.ts';

const REMEDY =
  'it runs apart from the application, and alike on every host, so let it use only constants and functions, and send all else in a command; or make it the default export of a file of its own, and give the URL of that';

/** `text` stands in for the file `entry`. Rejects with BAD_OPTION if the call cannot be taken out of the application. */
export async function moduleOfCall(
  esbuild: typeof Esbuild,
  [location, ...callers]: readonly CallLocation[],
  main?: string,
): Promise<{ entry: string; text: string }> {
  if (location === undefined) throw new ScriptoriumError('BAD_OPTION', 'stack: it must have a call');
  const entry = realpathSync(location.path);
  const syntax = new Syntax(await flatten(esbuild, entry, main === entry ? undefined : main));
  const call = callAt(syntax, basename(entry), location);
  try {
    if (call === undefined)
      throw new Unsliceable('is not at that place, as if a loader without source maps had run it');
    const steps = new Steps(syntax, call);
    return { entry, text: print(steps, new Slice(steps)) };
  } catch (error) {
    if (!(error instanceof Unsliceable)) throw error;
    if (error.needsCaller && callers.length > 0 && isReturned(syntax, call!))
      return await moduleOfCall(esbuild, callers, main);
    throw new ScriptoriumError(
      'BAD_OPTION',
      `the state machine at ${entry}:${location.line} ${error.message}; ${REMEDY}`,
    );
  }
}

/** A stack trace points somewhere between the start of a call and its first argument. */
function callAt(syntax: Syntax, file: string, { line, column }: CallLocation): Node | undefined {
  const compare = (position: Position): number => {
    const original = syntax.flat.originalOf(position);
    if (original === undefined || decodeURIComponent(original.source) !== file) return Number.NaN;
    return original.line + 1 - line || original.column + 1 - column;
  };
  return syntax.calls.findLast(({ loc, callee, arguments: [first] }) => {
    const name = callee.type === 'SequenceExpression' ? callee.expressions[0]! : callee;
    const end = first?.loc?.start ?? { line: loc!.end.line, column: loc!.end.column - 1 };
    return compare(name.loc!.start) <= 0 && compare(end) > 0;
  });
}

function isReturned(syntax: Syntax, call: Node): boolean {
  const values = [call, ...(syntax.assignedTo(call)?.uses ?? [])];
  return values.some((node) => /^(ReturnStatement|ArrowFunctionExpression)$/.test(syntax.parentOf(node).type));
}
