/** Checks the settings of an embedded node, and starts its scribe and its worker. This runs in the node's thread. */

import { resolve } from 'node:path';
import { ScriptoriumError } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';
import {
  ANYTHING,
  BOOLEAN,
  checkArgument,
  integer,
  oneOf,
  optionsCheck,
  type Rule,
  rule,
  TEXT,
} from '../base/options.ts';
import { checkServerRuntime } from '../base/runtime.ts';
import { MAX_SCRIBES } from '../core/limits.ts';
import { workerTiming } from '../core/timing.ts';
import { ADDRESS, CLUSTER_ID } from '../net/rpc/option-rules.ts';
import type { Bundle } from '../node/machine/code.ts';
import { WORKER_RULES } from '../node/worker/options.ts';
import type { OptionNames } from '../ops/bootstrap/peers.ts';
import { ARCHIVE, checkArchiveOptions, launchWorker } from '../start-worker.ts';
import { type ScribeRole, Servers, type WorkerRole } from './by-peers.ts';
import type { ShardWorkerOptions } from './machines/messages.ts';
import type { ServedMachines } from './machines/served-machines.ts';
import { afterPredecessor } from './predecessor.ts';
import { scribeRole } from './scribe-role.ts';
import { SERVER_OPTION_RULES, settingsFor } from './server-options.ts';
import type { NodeSettings } from './settings.ts';

export type { NodeSettings, Servers };

/** How error messages spell the options of `startNode`. The command line has its own table, with its flags. */
const NAMES: OptionNames = {
  directory: 'directory',
  address: 'address',
  listen: 'listen',
  peers: 'peers',
  peerCount: 'peerCount',
  secret: 'secret',
  tls: 'tls',
  insecure: 'insecure',
  startEmptyBeside: 'startEmptyBeside',
};

const arrayOf = (expected: string, each: Rule, min = 0): Rule =>
  rule(expected, (value) => Array.isArray(value) && value.length >= min && value.every(each.accepts));

const checkSettings = optionsCheck<NodeSettings>({
  directory: TEXT,
  address: ADDRESS,
  listen: ADDRESS,
  peers: arrayOf('an array of host:port', ADDRESS),
  peerCount: integer(1, MAX_SCRIBES),
  secret: ANYTHING, // `Secret.from` checks it; a rule's error message would reveal the secret
  previousSecret: ANYTHING,
  tls: TEXT,
  insecure: BOOLEAN,
  predecessorWaitMillis: integer(0, 600_000),
  roles: arrayOf("['scribe'], ['worker'] or both", oneOf('scribe', 'worker'), 1),
  machine: ANYTHING,
  archive: ARCHIVE,
  startEmptyBeside: arrayOf('an array of cluster ids', CLUSTER_ID),
  ...SERVER_OPTION_RULES,
});

interface Context {
  readonly log: Logger;
  /** Whether this process is a worker of `node:cluster`. */
  readonly isClusterWorker?: boolean;
  /** The code of `machine.module`, if it is bundled already. */
  readonly bundle?: Bundle | undefined;
  /** Makes the node's named machines, if it has any. */
  readonly machinesOf?: ((options: ShardWorkerOptions) => ServedMachines) | undefined;
}

/**
 * Starts the node's scribe and worker. Resolves when they are running, or have begun to wait for their peers.
 * `Servers.failed` reports any later failure.
 */
export async function startServers(settings: NodeSettings, context: Context): Promise<Servers> {
  checkSettings(settings);
  workerTiming(settings);
  checkServerRuntime();
  const { address, listen, peers = [], secret, previousSecret, roles = ['scribe', 'worker'] } = settings;
  if (secret === undefined && previousSecret !== undefined)
    throw new ScriptoriumError('BAD_OPTION', 'previousSecret: it requires secret');
  if (!roles.includes('scribe')) checkArgument('address', address, ADDRESS);
  if (roles.includes('worker')) await checkArchiveOptions(settings.archive);
  const { directory, predecessorWaitMillis } = settings;
  const { log, isClusterWorker = false } = context;
  return await Servers.start({
    address,
    listen,
    peers,
    peerCount: settings.peerCount,
    scribe: roles.includes('scribe') ? scribeOf(settings, context) : null,
    worker: roles.includes('worker') ? workerOf(settings, context) : null,
    secret:
      secret === undefined ? null : await (await import('../net/tls/secret.ts')).Secret.from(secret, previousSecret),
    tls: settings.tls,
    insecure: settings.insecure,
    names: NAMES,
    log,
    whenFree: (step, signal) =>
      afterPredecessor(step, signal, { directory, predecessorWaitMillis, isClusterWorker, log }),
  });
}

function scribeOf(settings: NodeSettings, { log }: Context): ScribeRole {
  checkArgument('directory', settings.directory, TEXT);
  return scribeRole(resolve(settings.directory!), settings, log);
}

function workerOf(settings: NodeSettings, { log: logger, bundle, machinesOf }: Context): WorkerRole {
  const { machine, archive, startEmptyBeside = [] } = settings;
  const options = { ...settingsFor('worker', settings), archive };
  if (machine !== undefined || machinesOf === undefined) checkArgument('machine', machine, WORKER_RULES.machine);
  return {
    archive: archive?.url,
    startEmptyBeside,
    machines: machinesOf?.(options),
    start: (place) => launchWorker({ ...place, ...options, machine: machine ?? null, logger }, bundle && { bundle }),
  };
}
