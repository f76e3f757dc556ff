/**
 * Lets a program do what `scriptorium machines` does: list and delete the named machines of a running cluster, and set
 * their quotas. A machine is created by the first node or worker that is given it, so there is no function for that.
 */

import { ScriptoriumError } from './base/errors.ts';
import { ANYTHING, optionsCheck, required, rule } from './base/options.ts';
import { lazily } from './base/shortage.ts';
import type { NamedMachine } from './core/types.ts';
import { ADDRESS } from './net/rpc/option-rules.ts';
import { openSecurity, TLS } from './net/security.ts';
import type { Contacts } from './ops/operator/control/members.ts';

/** Names the cluster for `listMachines`, `deleteMachine` and `setMachineQuota`. */
export interface MachinesOptions {
  /** Nodes or scribes, as `host:port`. One that answers is enough. */
  readonly peers: readonly string[];
  /**
   * The cluster's secret.
   * @defaultValue none
   */
  readonly secret?: string | Uint8Array | undefined;
  /**
   * Directory with an admin's `tls.key`, `tls.crt` and `ca.crt`, in place of `secret`.
   * @defaultValue none
   */
  readonly tls?: string | undefined;
}

/** A named machine, as `listMachines` reports it. */
export interface MachineSummary {
  /** The name under which nodes and workers are given the machine. */
  readonly name: string;
  /** The number of its shards, from 1 to 64. */
  readonly shards: number;
  /** The disk space that each shard may take on each scribe, in bytes; null for the default, which follows the free space. */
  readonly quotaBytes: number | null;
}

/** @internal */
export const summaryOf = ({ name, shards, quotaBytes }: NamedMachine): MachineSummary => ({
  name,
  shards,
  quotaBytes: quotaBytes ?? null,
});

const checkOptions = optionsCheck<MachinesOptions>({
  peers: required(
    rule('an array of host:port', (value) => Array.isArray(value) && value.length > 0 && value.every(ADDRESS.accepts)),
  ),
  secret: ANYTHING, // `Secret.from` checks it; a rule's error message would reveal the secret
  tls: TLS,
});

// Every program that imports the package loads this file, and few of them call it.
const importMachines = lazily(() => import('./ops/operator/control/machines.ts'));
const importReach = lazily(() => import('./ops/bootstrap/reach-cluster.ts'));
const importSecret = lazily(() => import('./net/tls/secret.ts'));

async function withContacts<T>(options: MachinesOptions, use: (contacts: Contacts) => Promise<T>): Promise<T> {
  checkOptions(options);
  if (options.secret !== undefined && options.tls !== undefined)
    throw new ScriptoriumError('BAD_OPTION', 'secret: give either secret or tls, not both');
  const secret = options.secret === undefined ? null : await (await importSecret()).Secret.from(options.secret);
  const { security, release } = await openSecurity(options.tls);
  try {
    const { file, access } = await (await importReach()).askForCluster(options.peers, secret ?? security);
    return await use({ ...access, scribes: file.scribes.map(({ address }) => address), workers: [] });
  } finally {
    secret?.close();
    release();
  }
}

/**
 * Lists the named machines of a cluster, in the order of their creation.
 * @example const machines = await listMachines({ peers: ['127.0.0.1:7101'] });
 * @throws NO_LEADER, UNREACHABLE, BAD_OPTION, BAD_CERTIFICATE.
 */
export async function listMachines(options: MachinesOptions): Promise<readonly MachineSummary[]> {
  const machines = await importMachines();
  return (await withContacts(options, machines.listMachines)).map(summaryOf);
}

/**
 * Deletes a named machine with the logs and snapshots of all its shards. This cannot be undone, and no later machine of
 * this cluster can have the name. Resolves with true once the deletion is committed, or with false if no machine has that
 * name. After an error with the outcome `unknown`, call the function again.
 * @example await deleteMachine('trial', { peers: ['127.0.0.1:7101'] });
 * @throws FORBIDDEN unless the caller is an admin; any error of `listMachines`.
 */
export async function deleteMachine(name: string, options: MachinesOptions): Promise<boolean> {
  const machines = await importMachines();
  return (await withContacts(options, (contacts) => machines.deleteMachine(contacts, name))) !== null;
}

/**
 * Sets the disk space, in bytes, that each shard of a machine may take on each scribe. Null restores the default. Resolves
 * once the change is committed. A shard that already takes more keeps its data.
 * @example
 *   const cluster = { peers: ['127.0.0.1:7101'] };
 *   for (const { name } of await listMachines(cluster)) await setMachineQuota(name, 20 * 2 ** 30, cluster);
 * @throws CHANGE_REFUSED if no machine has that name; any error of `deleteMachine`.
 */
export async function setMachineQuota(
  name: string,
  quotaBytes: number | null,
  options: MachinesOptions,
): Promise<void> {
  if (quotaBytes === undefined)
    throw new ScriptoriumError('BAD_OPTION', 'quotaBytes: give a number of bytes, or null for the default');
  const machines = await importMachines();
  await withContacts(options, (contacts) => machines.setMachineQuota(contacts, name, quotaBytes));
}
