/**
 * All `scriptorium` commands by their first word, in the order of the `--help` output. Each is loaded when it is needed: all
 * together take twice as long to start as most of them alone.
 */
import type { Command } from '../command.ts';

export const COMMANDS: ReadonlyMap<string, () => Promise<readonly Command[]>> = new Map(
  Object.entries({
    init: async () => [(await import('./run/init.ts')).init],
    scribe: async () => [(await import('./run/scribe.ts')).scribe],
    worker: async () => [(await import('./run/worker.ts')).worker],
    dev: async () => [(await import('./run/dev.ts')).dev],
    status: async () => [(await import('./watch/status.ts')).status],
    check: async () => [(await import('./watch/check.ts')).check],
    top: async () => [(await import('./watch/top.ts')).top],
    members: async () => (await import('./change/members.ts')).MEMBERS_COMMANDS,
    snapshot: async () => (await import('./change/snapshot.ts')).SNAPSHOT_COMMANDS,
    certificate: async () => (await import('./change/certificate.ts')).CERTIFICATE_COMMANDS,
    bench: async () => [
      (await import('./measure/bench.ts')).bench,
      (await import('./measure/bench-compare.ts')).benchCompare,
    ],
    tune: async () => [(await import('./measure/tune.ts')).tune],
    stress: async () => [(await import('./measure/stress.ts')).stress],
    inspect: async () => [(await import('./watch/inspect.ts')).inspect],
    verify: async () => [(await import('./watch/verify.ts')).verify],
    repair: async () => [(await import('./rescue/repair.ts')).repair],
    replay: async () => [(await import('./change/replay.ts')).replay],
    swap: async () => [(await import('./change/swap.ts')).swap],
    skip: async () => [(await import('./rescue/skip.ts')).skip],
    'unsafe-recover': async () => [(await import('./rescue/unsafe-recover.ts')).unsafeRecover],
    'probe-disk': async () => [(await import('./measure/probe-disk.ts')).probeDiskCommand],
    demo: async () => [(await import('./run/demo.ts')).demo],
  }),
);
