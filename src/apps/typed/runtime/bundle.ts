/**
 * How workers bundle and load a typed state machine.
 *
 * The results of a typed machine depend on the user's code, and also on the typed runtime: this package's code in
 * src/apps/typed. All workers must therefore switch to a new runtime at the same log entry. To achieve this, the last
 * line of a bundle names the runtime version. A package with a newer runtime thus makes a different bundle from the
 * same source, and the switch happens like any other deploy.
 *
 * The runtime of a state never goes down, because an older runtime has no place for parts of a newer one's state. So a
 * bundle names only the lowest version that it runs with. When a rollback brings an old bundle back, its machine goes
 * on with the version of the snapshot that it restores (machine.ts). That too follows from the log alone.
 */

import { loadModule } from '../../../base/require-module.ts';
import { lazily } from '../../../base/shortage.ts';
import { checkNodeVersion } from '../../../base/supported-node.ts';
import type { MachineRuntime } from '../../../node/machine/code.ts';
import { TYPED_QUERY } from '../format/calls.ts';
import { checkRuntime, OLDEST_RUNTIME_VERSION, RUNTIME_VERSION } from '../format/runtimes.ts';
import { markedVersion, markOf } from '../format/seal.ts';

let loaded = RUNTIME_VERSION;

/**
 * Returns the runtime version of the bundle that this thread loaded last. A state machine reads this when it is
 * created, to learn the version that it begins with. That works because a thread creates a bundle's state machine
 * before it loads the next bundle.
 */
export const loadedVersion = (): number => loaded;

/**
 * Loads the code that runs typed machines. Only the threads that run one need it. The guards must not be installed yet
 * when that code is loaded, because the loader of Node.js and the modules' top levels would then run under them.
 */
async function loadRuntime(): Promise<typeof import('./determinism.ts')> {
  await loadModule(import.meta.url, './machine.js');
  return await loadModule(import.meta.url, './determinism.js');
}

/** The hooks with which a worker bundles, loads and deploys a typed state machine. Applications do not need them. */
export const MACHINE_RUNTIME: MachineRuntime = {
  recognizes: (text) => text.includes('defineMachine'),
  seal: (text) => text + markOf(RUNTIME_VERSION),
  earlierSeals: (sealed) =>
    Array.from(
      { length: RUNTIME_VERSION - OLDEST_RUNTIME_VERSION },
      (_, at) => sealed.slice(0, -markOf(RUNTIME_VERSION).length) + markOf(OLDEST_RUNTIME_VERSION + at),
    ),
  preload: loadRuntime,
  async load(text, evaluate) {
    checkNodeVersion();
    const version = markedVersion(text);
    checkRuntime(version, 'the state machine was bundled for');
    loaded = version;
    const { whileLoading } = await loadRuntime();
    return await whileLoading(text, evaluate);
  },
  dryRunQuery: Uint8Array.of(TYPED_QUERY.fit),
  loadProber: lazily(() => import('../format/probes.ts')),
};
