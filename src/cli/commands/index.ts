/**
 * All `scriptorium` commands by their first word, in the order of the `--help` output. Each is loaded when it is needed: all
 * together take twice as long to start as most of them alone.
 */
import type { Command } from '../command.ts';

export const COMMANDS: ReadonlyMap<string, () => Promise<readonly Command[]>> = new Map(
  Object.entries({
    init: async () => [(await import('./init.ts')).init],
    scribe: async () => [(await import('./scribe.ts')).scribe],
    worker: async () => [(await import('./worker.ts')).worker],
    dev: async () => [(await import('./dev.ts')).dev],
    status: async () => [(await import('./status.ts')).status],
    check: async () => [(await import('./check.ts')).check],
    top: async () => [(await import('./top.ts')).top],
    members: async () => (await import('./members.ts')).MEMBERS_COMMANDS,
    snapshot: async () => (await import('./snapshot.ts')).SNAPSHOT_COMMANDS,
    certificate: async () => (await import('./certificate.ts')).CERTIFICATE_COMMANDS,
    bench: async () => [
      (await import('./bench.ts')).bench,
      (await import('./bench-compare.ts')).benchCompare,
      (await import('./bench-history.ts')).benchHistory,
    ],
    tune: async () => [(await import('./tune.ts')).tune],
    stress: async () => [(await import('./stress.ts')).stress],
    inspect: async () => [(await import('./inspect.ts')).inspect],
    verify: async () => [(await import('./verify.ts')).verify],
    repair: async () => [(await import('./repair.ts')).repair],
    replay: async () => [(await import('./replay.ts')).replay],
    swap: async () => [(await import('./swap.ts')).swap],
    skip: async () => [(await import('./skip.ts')).skip],
    'unsafe-recover': async () => [(await import('./unsafe-recover.ts')).unsafeRecover],
    'probe-disk': async () => [(await import('./probe-disk.ts')).probeDiskCommand],
    demo: async () => [(await import('./demo.ts')).demo],
  }),
);
