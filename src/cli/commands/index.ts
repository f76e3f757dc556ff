/**
 * All `scriptorium` commands by their first word, under the headings and in the order of `--help`. Each is loaded when it is
 * called. Those of a service are in cli/services, beside the options that it adds to `worker` and `dev`.
 */
import type { Command } from '../command.ts';

type Entry = { readonly summary: string; readonly hidden?: boolean } & (
  | { command(): Promise<Command> }
  | { commands(): Promise<readonly Command[]> }
);

const BY_HEADING: Readonly<Record<string, Readonly<Record<string, Entry>>>> = {
  'Run:': {
    dev: {
      summary: 'run a whole cluster on this machine, and take new code when it is saved',
      command: async () => (await import('./run/dev.ts')).dev,
    },
    node: {
      summary: 'run a scribe and a worker on one port, alone or with peers',
      command: async () => (await import('./run/node.ts')).node,
    },
    build: {
      summary: 'build a state machine beforehand, for an application that is itself bundled',
      command: async () => (await import('./run/build.ts')).build,
    },
    init: {
      summary: 'make a cluster, or one scribe of it on another host',
      command: async () => (await import('./run/init.ts')).init,
    },
    scribe: {
      summary: 'keep a copy of the log',
      command: async () => (await import('./run/scribe.ts')).scribe,
    },
    worker: {
      summary: 'run the state machine, lead or follow',
      command: async () => (await import('./run/worker.ts')).worker,
    },
    fleet: {
      summary: 'run a cluster on hosts that ssh reaches',
      commands: async () => (await import('./run/fleet.ts')).FLEET_COMMANDS,
    },
    demo: {
      summary: 'show a cluster take load, lose its leader and go on',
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
      summary: 'append to named logs, read, follow, list or trim them',
      commands: async () => (await import('../services/logs/commands.ts')).LOG_COMMANDS,
    },
    timers: {
      summary: 'see timers that have thrown, and fire them again',
      commands: async () => (await import('../services/typed/timers.ts')).TIMER_COMMANDS,
    },
  },
  'Watch:': {
    status: {
      summary: 'show what the servers of a running cluster say',
      command: async () => (await import('./watch/status.ts')).status,
    },
    top: {
      summary: 'watch a running cluster: leader, scribes, writes, and what happened',
      command: async () => (await import('./watch/top.ts')).top,
    },
    check: {
      summary: 'say what is wrong with a running cluster, what it costs, and what to do',
      command: async () => (await import('./watch/check.ts')).check,
    },
    inspect: {
      summary: "show what a scribe's directory holds",
      command: async () => (await import('./watch/inspect.ts')).inspect,
    },
    verify: {
      summary: 'check a directory, or compare the logs of a running cluster',
      command: async () => (await import('./watch/verify.ts')).verify,
    },
  },
  'Measure:': {
    bench: {
      summary: 'measure writes, compared with the disk alone',
      commands: async () => [
        (await import('./measure/bench.ts')).bench,
        (await import('./measure/bench-compare.ts')).benchCompare,
      ],
    },
    tune: {
      summary: 'find the calls in flight and batch sizes that suit this machine and disk',
      command: async () => (await import('./measure/tune.ts')).tune,
    },
    'measure-job': {
      summary: 'make the load of bench or tune on this host',
      hidden: true,
      command: async () => (await import('./measure/measure-job.ts')).measureJob,
    },
    stress: {
      summary: 'try a cluster under faults, and check whether it kept its promises',
      command: async () => (await import('./measure/stress.ts')).stress,
    },
    'probe-disk': {
      summary: 'measure the disk in every write mode',
      command: async () => (await import('./measure/probe-disk.ts')).probeDiskCommand,
    },
  },
  'Change:': {
    members: {
      summary: 'list or change the scribes of a running cluster',
      commands: async () => (await import('./change/members.ts')).MEMBERS_COMMANDS,
    },
    snapshot: {
      summary: 'take, list or export snapshots of the state machine',
      commands: async () => (await import('./change/snapshot.ts')).SNAPSHOT_COMMANDS,
    },
    archive: {
      summary: 'keep the history outside the cluster, and check it',
      commands: async () => (await import('../services/archive/commands.ts')).ARCHIVE_COMMANDS,
    },
    redis: {
      summary: 'move data into a cluster with the Redis engine, or out of it',
      commands: async () => (await import('../services/redis/commands.ts')).REDIS_COMMANDS,
    },
    certificate: {
      summary: 'make and look after the certificates of a cluster',
      commands: async () => (await import('./change/certificate.ts')).CERTIFICATE_COMMANDS,
    },
    token: {
      summary: 'add, list or remove the tokens of the HTTP port',
      commands: async () => (await import('../services/streams/commands.ts')).TOKEN_COMMANDS,
    },
    replay: {
      summary: 'apply the log to new state-machine code, and compare its answers',
      command: async () => (await import('./change/replay.ts')).replay,
    },
    'upgrade-code': {
      summary: 'replace the state machine of all workers at one place in the log',
      command: async () => (await import('./change/upgrade-code.ts')).upgradeCode,
    },
    rollback: {
      summary: 'take a typed state machine back to before a migration',
      command: async () => (await import('../services/typed/rollback.ts')).rollback,
    },
  },
  'Rescue:': {
    repair: {
      summary: 'say what would make a damaged directory open, and do it when told to',
      command: async () => (await import('./rescue/repair.ts')).repair,
    },
    skip: {
      summary: 'have all workers skip a log entry that ends their state machines',
      command: async () => (await import('./rescue/skip.ts')).skip,
    },
    release: {
      summary: 'let records expire and timers fire in a cluster that was restored with --hold',
      command: async () => (await import('../services/logs/commands.ts')).release,
    },
    'unsafe-recover': {
      summary: 'go on with one scribe when a quorum is lost for ever; acknowledged entries may be lost',
      command: async () => (await import('./rescue/unsafe-recover.ts')).unsafeRecover,
    },
  },
};

export const FIRST_WORDS = Object.entries(BY_HEADING).flatMap(([heading, entries]) =>
  Object.entries(entries).map(([word, entry]) => ({ heading, word, ...entry })),
);

/** Loads the commands that begin with this word, if there are any. Without a word it loads all. */
export async function loadCommands(firstWord?: string): Promise<readonly Command[]> {
  const wanted = FIRST_WORDS.filter(({ word }) => word === (firstWord ?? word));
  return (await Promise.all(wanted.map((entry) => ('command' in entry ? entry.command() : entry.commands())))).flat();
}
