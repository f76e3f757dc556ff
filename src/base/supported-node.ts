/**
 * The versions of Node.js that this package supports. They are those that can `require` an ES module, which the bundle
 * of a typed state machine does to reach this package. The field `engines` in package.json names the same versions.
 */
import { ScriptoriumError } from './errors.ts';

export const SUPPORTED_NODE = 'Node.js 20.19 or a later 20, or 22.12 or later';

/** Whether a version such as `22.12.0` is supported. */
export function isSupportedNode(version: string): boolean {
  const [major = 0, minor = 0] = version.split('.').map(Number);
  return major > 22 || (major === 22 && minor >= 12) || (major === 20 && minor >= 19);
}

/** Throws NOT_BUILT, with the remedy, under an unsupported version of Node.js. Bun and Deno have versions of their own. */
export function checkNodeVersion({ node, bun, deno }: NodeJS.Dict<string> = process.versions): void {
  if (bun !== undefined || deno !== undefined || isSupportedNode(String(node))) return;
  throw new ScriptoriumError('NOT_BUILT', `a typed state machine cannot run on Node.js ${node}; use ${SUPPORTED_NODE}`);
}
