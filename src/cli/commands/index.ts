/**
 * All `scriptorium` commands by their first word, under the headings and in the order of `--help`. Each is loaded when it is
 * needed: all together take twice as long to start as most of them alone. Those of a service are in cli/services, beside
 * the options that it adds to `worker` and `dev`.
 */
import type { Command } from '../command.ts';

const BY_HEADING: Readonly<Record<string, Readonly<Record<string, () => Promise<readonly Command[]>>>>> = {
  'Run:': {
    dev: async () => [(await import('./run/dev.ts')).dev],
    init: async () => [(await import('./run/init.ts')).init],
    scribe: async () => [(await import('./run/scribe.ts')).scribe],
    worker: async () => [(await import('./run/worker.ts')).worker],
    fleet: async () => (await import('./run/fleet.ts')).FLEET_COMMANDS,
    demo: async () => [(await import('./run/demo.ts')).demo],
  },
  'Data:': {
    call: async () => [(await import('../services/typed/commands.ts')).call],
    state: async () => [(await import('../services/typed/state.ts')).state],
    log: async () => (await import('../services/logs/commands.ts')).LOG_COMMANDS,
    timers: async () => (await import('../services/typed/timers.ts')).TIMER_COMMANDS,
  },
  'Watch:': {
    status: async () => [(await import('./watch/status.ts')).status],
    top: async () => [(await import('./watch/top.ts')).top],
    check: async () => [(await import('./watch/check.ts')).check],
    inspect: async () => [(await import('./watch/inspect.ts')).inspect],
    verify: async () => [(await import('./watch/verify.ts')).verify],
  },
  'Measure:': {
    bench: async () => [
      (await import('./measure/bench.ts')).bench,
      (await import('./measure/bench-compare.ts')).benchCompare,
    ],
    tune: async () => [(await import('./measure/tune.ts')).tune],
    'measure-job': async () => [(await import('./measure/measure-job.ts')).measureJob],
    stress: async () => [(await import('./measure/stress.ts')).stress],
    'probe-disk': async () => [(await import('./measure/probe-disk.ts')).probeDiskCommand],
  },
  'Change:': {
    members: async () => (await import('./change/members.ts')).MEMBERS_COMMANDS,
    snapshot: async () => (await import('./change/snapshot.ts')).SNAPSHOT_COMMANDS,
    archive: async () => (await import('../services/archive/commands.ts')).ARCHIVE_COMMANDS,
    redis: async () => (await import('../services/redis/commands.ts')).REDIS_COMMANDS,
    certificate: async () => (await import('./change/certificate.ts')).CERTIFICATE_COMMANDS,
    token: async () => (await import('../services/streams/commands.ts')).TOKEN_COMMANDS,
    replay: async () => [(await import('./change/replay.ts')).replay],
    swap: async () => [(await import('./change/swap.ts')).swap],
    rollback: async () => [(await import('../services/typed/rollback.ts')).rollback],
  },
  'Rescue:': {
    repair: async () => [(await import('./rescue/repair.ts')).repair],
    skip: async () => [(await import('./rescue/skip.ts')).skip],
    release: async () => [(await import('../services/logs/commands.ts')).release],
    'unsafe-recover': async () => [(await import('./rescue/unsafe-recover.ts')).unsafeRecover],
  },
};

export interface ListedCommand extends Command {
  readonly heading: string;
}

/** Loads the commands that begin with this word, or all if there are none. */
export async function loadCommands(firstWord?: string): Promise<readonly ListedCommand[]> {
  const all = Object.entries(BY_HEADING).flatMap(([heading, loaders]) =>
    Object.entries(loaders).map(([word, load]) => ({ heading, word, load })),
  );
  const named = all.filter(({ word }) => word === firstWord);
  const loading = (named.length > 0 ? named : all).map(async ({ heading, load }) =>
    (await load()).map((command) => ({ ...command, heading })),
  );
  return (await Promise.all(loading)).flat();
}
