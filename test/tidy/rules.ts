/**
 * The rules of the house as data: which folder may import which. The
 * checker in check.ts applies them to a source tree; a rule changes here and in docs/internals/code-map.md, together.
 */

/** The layers that know no application. */
export const KERNEL: readonly string[] = ['base', 'core', 'wire', 'storage', 'net', 'node'];

/**
 * The folders of src/. Each imports only those before it, and `apps` does not import `ops`.
 */
export const LAYERS: readonly string[] = [...KERNEL, 'ops', 'apps', 'embed', 'tools', 'cli'];

/** The one exception: the rig of a test cluster formats scribes, in a directory of its own. No entry point may offer that (R26). */
export const RIG = {
  file: 'apps/testing/rig.ts',
  imports: ['node/scribe/node.ts', 'node/scribe/options.ts', 'ops/operator/files/cluster-file.ts', 'start-worker.ts'],
};

/**
 * Folders that may not import each other: the two roles meet only in messages, a scribe runs no user's code, and a worker
 * stores nothing.
 */
export const APART: readonly (readonly [string, string])[] = [
  ['core/scribe', 'core/worker'],
  ['core/scribe', 'node/worker'],
  ['core/worker', 'node/scribe'],
  ['node/scribe', 'node/worker'],
  ['node/scribe', 'node/machine'],
  ['storage', 'node/worker'],
];

/**
 * The only files of src/ that may ask for the time or for chance. The addon has the clock that the first of them reads, and the
 * last stands in for the clock within a typed state machine.
 */
export const CLOCK_FILES: readonly string[] = ['base/clock.ts', 'base/addon/addon.ts', 'apps/typed/guards/clock.ts'];
/** Tools and browsers watch or disturb real processes from outside, so they may read clocks and draw lots themselves. */
export const OUTSIDE_OF_SERVERS: readonly string[] = ['tools/', 'ops/web/browser/'];
export const RANDOM_FILES: readonly string[] = ['base/random.ts'];
