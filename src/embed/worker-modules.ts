/**
 * Loads the modules of a worker in one go, for the node's thread (thread-entry.ts). `importWorker` then finds them
 * loaded. A module that is missing here is still loaded by `importWorker`, only more slowly.
 */
import '../apps/placement/service.ts';
import '../apps/typed/server/commands.ts';
import '../apps/typed/server/services.ts';
import '../apps/typed/telemetry/service.ts';
import '../node/worker/node.ts';
import { MACHINE_RUNTIME } from '../apps/typed/runtime/bundle.ts';
import { knowRuntime } from '../node/machine/code.ts';

// The entry point also exports the typed client, which this thread never uses.
knowRuntime('scriptorium/machine', MACHINE_RUNTIME);
