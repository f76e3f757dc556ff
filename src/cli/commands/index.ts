/**
 * Lists all `scriptorium` commands by their first word. `--help` shows them under these headings and in this order.
 *
 * A command's module is imported only when the command is called, which keeps the start of the process fast. The
 * commands of a service, such as named logs or the archive, are in cli/services.
 */
import type { Command } from '../command.ts';

/**
 * What the first word of a command line selects: one command, or a group of commands such as `members`. An entry with
 * `hidden` is left out of `--help`.
 */
type Entry = { readonly summary: string; readonly hidden?: boolean } & (
  | { command(): Promise<Command> }
  | { commands(): Promise<readonly Command[]> }
);

const BY_HEADING: Readonly<Record<string, Readonly<Record<string, Entry>>>> = {
  'Run:': {
    new: {
      summary: 'write a small working project: a state machine, its test and a server',
      command: async () => (await import('./run/new.ts')).newProject,
    },
    dev: {
      summary: 'run a whole cluster on this machine, and reload code when it is saved',
      command: async () => (await import('./run/dev.ts')).dev,
    },
    node: {
      summary: 'run a scribe and a worker on one port, alone or with peers',
      command: async () => (await import('./run/node.ts')).node,
    },
    build: {
      summary: 'build a state machine in advance, for an application that is itself bundled',
      command: async () => (await import('./run/build.ts')).build,
    },
    scribe: {
      summary: 'run a scribe, which stores a copy of the log and votes',
      command: async () => (await import('./run/scribe.ts')).scribe,
    },
    worker: {
      summary: 'run a worker, which runs the state machine and may lead',
      command: async () => (await import('./run/worker.ts')).worker,
    },
    fleet: {
      summary: 'install and run a cluster on other hosts, over ssh',
      commands: async () => (await import('./run/fleet.ts')).FLEET_COMMANDS,
    },
    demo: {
      summary: 'append to a replicated log, kill its leader, and check that nothing is lost',
      hidden: true,
      command: async () => (await import('./run/demo.ts')).demo,
    },
  },
  'Data:': {
    call: {
      summary: 'run a command or query of a typed state machine',
      command: async () => (await import('../services/typed/commands.ts')).call,
    },
    state: {
      summary: 'print the live state of a typed state machine, or a part of it',
      command: async () => (await import('../services/typed/state.ts')).state,
    },
    log: {
      summary: 'append to named logs, read, follow, list or trim them; print a DurableLog',
      commands: async () => (await import('../services/logs/commands.ts')).LOG_COMMANDS,
    },
    timers: {
      summary: 'list timers that have thrown an error, and retry or drop them',
      commands: async () => (await import('../services/typed/timers.ts')).TIMER_COMMANDS,
    },
    deliveries: {
      summary: 'list the deliveries of events to a shard, and skip what stops one',
      commands: async () => (await import('../services/typed/deliveries.ts')).DELIVERY_COMMANDS,
    },
  },
  'Watch:': {
    status: {
      summary: 'show the status of each server of a running cluster',
      command: async () => (await import('./watch/status.ts')).status,
    },
    top: {
      summary: 'watch a running cluster: leader, scribes, writes and events',
      command: async () => (await import('./watch/top.ts')).top,
    },
    check: {
      summary: 'report the problems of a running cluster, their impact, and what to do',
      command: async () => (await import('./watch/check.ts')).check,
    },
    explain: {
      summary: 'print the cause and the remedy of an error code or an alarm',
      command: async () => (await import('./watch/explain.ts')).explain,
    },
    inspect: {
      summary: 'show what the directory of a scribe or of a DurableLog holds',
      command: async () => (await import('./watch/inspect.ts')).inspect,
    },
    verify: {
      summary: 'check a directory, or compare the logs of a running cluster',
      command: async () => (await import('./watch/verify.ts')).verify,
    },
  },
  'Measure:': {
    bench: {
      summary: 'measure the disk alone, the journal and the replicated log',
      commands: async () => [
        (await import('./measure/bench.ts')).bench,
        (await import('./measure/bench-disk.ts')).benchDisk,
        ...(await import('./measure/bench-reports.ts')).REPORT_COMMANDS,
      ],
    },
    tune: {
      summary: 'find the best batch size and number of calls in flight for this host',
      command: async () => (await import('./measure/tune.ts')).tune,
    },
    'measure-job': {
      summary: 'generate the load of bench or tune on this host',
      hidden: true,
      command: async () => (await import('./measure/measure-job.ts')).measureJob,
    },
    stress: {
      summary: 'check a cluster under faults, or a drive under load and power cuts',
      commands: async () => [
        (await import('./measure/stress.ts')).stress,
        ...(await import('./measure/stress-drive.ts')).DRIVE_COMMANDS,
      ],
    },
    'power-job': {
      summary: 'write or verify the records of a power test on this host',
      hidden: true,
      command: async () => (await import('./measure/power-job.ts')).powerJob,
    },
  },
  'Change:': {
    members: {
      summary: 'list or change the scribes of a running cluster',
      commands: async () => (await import('./change/members.ts')).MEMBERS_COMMANDS,
    },
    machines: {
      summary: 'list or delete named machines, or set their quotas',
      commands: async () => (await import('./change/machines.ts')).MACHINES_COMMANDS,
    },
    snapshot: {
      summary: 'take, list or export snapshots of the state machine',
      commands: async () => (await import('./change/snapshot.ts')).SNAPSHOT_COMMANDS,
    },
    archive: {
      summary: 'keep the history outside the cluster, and check it',
      commands: async () => (await import('../services/archive/commands.ts')).ARCHIVE_COMMANDS,
    },
    certificate: {
      summary: 'make, renew and revoke the certificates of a cluster',
      commands: async () => (await import('./change/certificate.ts')).CERTIFICATE_COMMANDS,
    },
    token: {
      summary: 'add, list or remove the tokens of the HTTP port',
      commands: async () => (await import('../services/streams/commands.ts')).TOKEN_COMMANDS,
    },
    replay: {
      summary: 'apply the log to new state-machine code, and compare results',
      command: async () => (await import('./change/replay.ts')).replay,
    },
    'upgrade-code': {
      summary: 'replace the code of the state machine on all workers',
      command: async () => (await import('./change/upgrade-code.ts')).upgradeCode,
    },
    rollback: {
      summary: 'roll a typed state machine back to before a migration',
      command: async () => (await import('../services/typed/rollback.ts')).rollback,
    },
  },
  'Rescue:': {
    init: {
      summary: 'restore a cluster from an archive or an export',
      command: async () => (await import('./rescue/init.ts')).init,
    },
    repair: {
      summary: 'show how to repair a damaged directory; --apply repairs it',
      command: async () => (await import('./rescue/repair.ts')).repair,
    },
    skip: {
      summary: 'make all workers skip a log entry that crashes their state machines',
      command: async () => (await import('./rescue/skip.ts')).skip,
    },
    release: {
      summary: 'let records expire and timers fire in a cluster that was restored with --hold',
      command: async () => (await import('../services/logs/commands.ts')).release,
    },
    'unsafe-recover': {
      summary: 'make a new cluster after a permanent loss of quorum; may lose acknowledged entries',
      command: async () => (await import('./rescue/unsafe-recover.ts')).unsafeRecover,
    },
  },
};

/** The entries of `BY_HEADING` as one list, each with its word and its heading. */
export const FIRST_WORDS = Object.entries(BY_HEADING).flatMap(([heading, entries]) =>
  Object.entries(entries).map(([word, entry]) => ({ heading, word, ...entry })),
);

/** Loads the commands that begin with `firstWord`, or all commands if it is omitted. An unknown word loads none. */
export async function loadCommands(firstWord?: string): Promise<readonly Command[]> {
  const wanted = FIRST_WORDS.filter(({ word }) => word === (firstWord ?? word));
  return (await Promise.all(wanted.map((entry) => ('command' in entry ? entry.command() : entry.commands())))).flat();
}
