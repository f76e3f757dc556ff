/**
 * Prepares a user's own state machine for tools such as `bench` and `tune` (`--machine`). It bundles the module, finds
 * its commands, and generates inputs for them. Generated commands change the state permanently, so they are sent to a
 * running cluster only if the user allows it.
 *
 * In this folder, target.ts sends the commands to a cluster, thread.ts applies them to a private copy of the state
 * machine, and costs.ts times them on that copy. calls-module.ts loads inputs that the user provides.
 */
import { pathToFileURL } from 'node:url';
import { CheckerThread, loadSequences } from '../../apps/testing/check/checker-thread.ts';
import { releaseOf } from '../../apps/typed/release/release.ts';
import { mean } from '../../base/statistics.ts';
import type { WorkerStatus } from '../../net/status/status.ts';
import { bundleModule } from '../../node/machine/bundle.ts';
import { importCalls, refuse } from './calls-module.ts';
import type { Run } from './thread.ts';

export interface MachineSettings {
  /** The path of the state machine's module. */
  readonly machine: string;
  readonly settings?: object | undefined;
  /** The path of the module given with `--calls`. */
  readonly calls?: string | undefined;
  /** Whether generated commands may be sent to a running cluster. */
  readonly allowRandomCommands?: boolean;
  readonly seed?: number | undefined;
}

export type UserMachine = Awaited<ReturnType<typeof loadMachine>>;

/**
 * The number of inputs to generate for each command. They are generated in advance, because generating an input takes
 * longer than the call that is being measured.
 */
const DRAWN_INPUTS = 4096;

/** Loads the state machine. Rejects with BAD_OPTION, or with STATE_MACHINE_FAILED if a module cannot be loaded. */
export async function loadMachine({ machine, settings, calls, allowRandomCommands, seed = 1 }: MachineSettings) {
  const { commandInputs } = await loadSequences('--machine');
  const { module, bundle } = await releaseOf(pathToFileURL(machine), settings);
  const callsText = calls === undefined ? '' : (await bundleModule(pathToFileURL(calls))).text;
  const given = await importCalls(callsText);
  const setup = { bundle, commonJs: null, home: module.href, callsText };
  // Starts a thread with a fresh copy of the state machine.
  const copy = () =>
    new CheckerThread<Parameters<Run>[0], Awaited<ReturnType<Run>>>(setup, new URL('./thread.js', import.meta.url));
  await using first = copy();
  const { typed, canSnapshot } = await first.description;
  const commands = commandInputs(typed, given.commands, DRAWN_INPUTS, seed);
  if (commands.length === 0)
    refuse('--machine: no commands were found; pass --calls with a module that exports `commands`');
  const sizes = commands.flatMap((it) =>
    Array.from({ length: 32 }, (_, round) => it.bytesOf(it.inputOf(round)).length),
  );
  return {
    module,
    settings,
    meanBytes: Math.ceil(mean(sizes)),
    copy,
    isTyped: typed !== null,
    canSnapshot,
    commands,
    invariants: Object.keys(given.invariants ?? {}),
    /** Returns a generator of calls that cycles through the commands. Use one generator for each copy of the state. */
    mix() {
      let made = 0;
      return () => {
        const command = commands[made % commands.length]!;
        return { command, input: command.inputOf(Math.floor(made++ / commands.length)) };
      };
    },
    /** Throws BAD_OPTION unless the user allows generated commands, and the leader runs exactly this code. */
    checkRunsOn(leader: WorkerStatus): void {
      const remedy = 'if that state is disposable, pass --allow-random-commands';
      if (!allowRandomCommands)
        refuse(`generated commands would permanently change this cluster's state: nothing was written; ${remedy}`);
      const how = 'deploy it there, or make a fleet with `fleet up --machine`';
      if (leader.code !== bundle.hash)
        refuse(
          `the code of these workers (${leader.machine}) differs from --machine with --machine-settings: nothing was written; ${how}`,
        );
    },
  };
}
