/**
 * Rolls a typed state machine back to an earlier version after a bad migration.
 *
 * A typed state machine can keep its state from before a migration. A rollback is a code upgrade back to the old code,
 * which starts from that kept state and replays the calls made since. Some calls may be lost or give other results, so
 * there are two steps: `planRollback` reports the losses in a dry run, and `rollBack` carries out that plan. This file
 * is at the top level because it joins the operator's tools (src/ops) with typed machines (src/apps).
 */

import type { RollbackAnswer, RollbackGroup, RollbackReport } from './apps/typed/format/rollback.ts';
import { isScriptoriumError, ScriptoriumError } from './base/errors.ts';
import { ANYTHING, checkArgument, integer, OBJECT, optionsCheck, required, rule, TEXT } from './base/options.ts';
import { lazily } from './base/shortage.ts';
import { WORKER_ADDRESSES } from './net/rpc/option-rules.ts';
import { firstCluster } from './net/rpc/status-queries.ts';
import { openSecurity, TLS } from './net/security.ts';
import { Client } from './node/client/client.ts';
import type { OfferedCode } from './node/machine/code.ts';
import { actOnEachShard, askEachShard, type ChosenShard, labelsOf } from './ops/operator/control/each-shard.ts';
import { type Contacts, findLeader } from './ops/operator/control/members.ts';

/** Options of `planRollback` and `rollBack`. */
export interface RollbackOptions {
  /** Workers, as `host:port`; at least one. The leader is found from any of them. */
  readonly workers: readonly string[];
  /**
   * Directory with an admin's `tls.key`, `tls.crt` and `ca.crt`.
   * @defaultValue none: no TLS
   */
  readonly tls?: string | undefined;
  /**
   * The cluster's secret, in place of `tls`.
   * @defaultValue none
   */
  readonly secret?: string | Uint8Array | undefined;
  /**
   * The named machine to roll back, such as `seats`, or one of its shards, such as `seats/3`.
   * @defaultValue none: the cluster's `machine`
   */
  readonly shard?: string | undefined;
  /**
   * The module of the old version. If the scribes do not store its bundle, every worker needs a copy of this file, in
   * the same directory as the module that the worker was started with.
   * @defaultValue the code that ran before the migration
   */
  readonly module?: URL | undefined;
  /**
   * The settings of `module`. Without `module`, the old code comes back with the settings that it last ran with.
   * @defaultValue `{}`
   */
  readonly settings?: object | undefined;
}

/**
 * The result of `planRollback` and `rollBack`. For several shards, `groups` counts the calls of all shards, `calls` lists
 * those of one shard after the other, and `from` is the highest version.
 */
export interface MachineRollback extends RollbackReport {
  /**
   * With the option `shard`: the report of each shard, by its name, such as `seats/3`. A shard that the migration has not
   * reached stays as it is, and has no report.
   */
  readonly shards?: Readonly<Record<string, RollbackReport>>;
}

/** The module and settings of the old version, if the operator gives them. */
type OldSource = Pick<RollbackOptions, 'module' | 'settings'>;

const checkOptions = optionsCheck<RollbackOptions>({
  workers: required(WORKER_ADDRESSES),
  tls: TLS,
  secret: ANYTHING, // `Secret.from` checks it; a rule's error message would reveal the secret
  shard: TEXT,
  module: rule('a URL', (value) => value instanceof URL),
  settings: OBJECT,
});
const PLAN = rule('the result of planRollback', (plan) => Array.isArray(Object(plan).groups));
/** Loaded on demand, because importing the package's root must not load any code from src/apps. */
// Every program that imports the package loads this file, and few of them roll back.
const upgrades = lazily(() => import('./ops/operator/control/upgrade-code.ts'));
const shardContacts = lazily(() => import('./ops/operator/control/shard-contacts.ts'));
const bySecret = lazily(() => import('./node/client/by-secret.ts'));
const library = lazily(() => import('./node/machine/programs/library.ts'));
const typed = lazily(() => import('./apps/typed/client/rollback.ts'));
/** Long enough for a failover. */
const DEADLINE_MILLIS = 30_000;

/**
 * Reports what a rollback of a typed state machine to `version` would do, without changing anything. The leader runs
 * the old code on a copy of the old state, and replays the later calls. If the cluster has already rolled back to that
 * version, resolves with the report of that rollback.
 * @example const { groups } = await planRollback(1, { workers: ['127.0.0.1:7120'] });
 * @throws CHANGE_REFUSED if the state of that version is not kept, or the old code cannot load it; CODE_MISSING,
 * SNAPSHOT_REFUSED, NO_LEADER, UNREACHABLE, FORBIDDEN, BAD_OPTION, BAD_CERTIFICATE.
 */
export async function planRollback(version: number, options: RollbackOptions): Promise<MachineRollback> {
  checkArgument('version', version, integer(1));
  const planned = await withShards(options, (shards) => planEach(shards, version, options));
  return await combined(planned.map(({ label, answer }) => ({ label, report: answer.plan })));
}

/**
 * Carries out a plan from `planRollback`, accepting the losses that the plan shows, and resolves with a report of what
 * was done. The report may count more calls than the plan, because it includes those made since the plan. After an
 * error with the outcome `unknown`, call this function again: the rollback happens only once.
 *
 * The shards of a machine are rolled back one after the other. If one fails, the error says which shards are done.
 * @example
 *   const where = { workers: ['127.0.0.1:7120'] };
 *   await rollBack(await planRollback(1, where), where);
 * @throws CHANGE_REFUSED if the rollback would cause a kind of loss that the plan does not show, or if the plan
 * lacks a migrated shard; any error of `planRollback`.
 */
export async function rollBack(plan: MachineRollback, options: RollbackOptions): Promise<MachineRollback> {
  checkArgument('plan', plan, PLAN);
  const plans = new Map<string | null, RollbackReport>(plan.shards ? Object.entries(plan.shards) : [[null, plan]]);
  for (const part of plans.values()) checkArgument('plan', part, PLAN);
  const done = await withShards(options, async (chosen) => {
    const shards = await migratedAmong(chosen, plan.to);
    const unplanned = shards.filter(({ label }) => !plans.has(label));
    if (unplanned.length > 0)
      throw refused(
        `the plan does not cover ${labelsOf(unplanned)}, so nothing has changed; plan again with these options`,
      );
    return await actOnEachShard(shards, async ({ label, contacts }) => ({
      label,
      report: await carryOut(contacts, plans.get(label)!, options),
    }));
  });
  return await combined(done);
}

/** Adds up the reports of the shards, so that a caller who examines only `groups` still sees every loss. */
async function combined(parts: readonly { label: string | null; report: RollbackReport }[]): Promise<MachineRollback> {
  const first = parts[0]!;
  if (first.label === null) return first.report;
  const { groupKey } = await typed();
  const groups = new Map<string, RollbackGroup>();
  for (const group of parts.flatMap(({ report }) => report.groups)) {
    const key = groupKey(group);
    groups.set(key, { ...group, count: group.count + (groups.get(key)?.count ?? 0) });
  }
  return {
    from: Math.max(...parts.map(({ report }) => report.from)),
    to: first.report.to,
    groups: [...groups.values()],
    calls: parts.flatMap(({ report }) => report.calls),
    shards: Object.fromEntries(parts.map(({ label, report }) => [label, report])),
  };
}

/** Plans the rollback of each migrated shard, so that the operator sees every loss before any shard changes. */
export async function planEach(shards: readonly ChosenShard[], version: number, source: OldSource) {
  return await askEachShard(await migratedAmong(shards, version), (contacts) => planFor(contacts, version, source));
}

/**
 * Leaves out the shards that a deploy has not reached, so that a deploy that has stopped half way can be rolled back. If
 * no shard was migrated, all are returned, and the plan then says why there is no rollback.
 */
async function migratedAmong(shards: readonly ChosenShard[], version: number): Promise<readonly ChosenShard[]> {
  if (shards.length === 1) return shards;
  const asked = await askEachShard(shards, (contacts) => isStillAt(contacts, version));
  return asked.every(({ answer }) => answer) ? shards : asked.filter(({ answer }) => !answer);
}

/** Plans the rollback of one shard. `isDone` is true if the rollback has already happened. */
async function planFor(
  contacts: Contacts,
  version: number,
  source: OldSource = {},
): Promise<{ readonly plan: RollbackReport; readonly isDone: boolean }> {
  const now = await askLeader(contacts);
  if (now.last?.to === version) return { plan: now.last, isDone: true };
  const code = await oldCode(now, version, source);
  const { KEPT_QUERY, keptIn } = await typed();
  const { dryRunAt } = await upgrades();
  const { address } = await findLeader(contacts);
  const { after, refusal } = await dryRunAt(address, contacts, code, KEPT_QUERY).catch(explainMissing);
  const plan = after && keptIn(after).last;
  if (plan?.to === version) return { plan, isDone: false };
  throw refused(
    (after === null && refusal) || `${code.file} is not version ${version}; give the module of that version`,
  );
}

/** True if the state has this version, and not because of a rollback. There is then nothing to plan or to report. */
async function isStillAt(contacts: Contacts, version: number): Promise<boolean> {
  const now = await askLeader(contacts);
  return now.version === version && now.last?.to !== version;
}

/** Carries out the plan of one shard. */
export async function carryOut(
  contacts: Contacts,
  plan: RollbackReport,
  source: OldSource = {},
): Promise<RollbackReport> {
  const now = await askLeader(contacts);
  if (now.last?.to === plan.to) return now.last;
  const approvedPlan = (await typed()).encodeApprovedPlan(plan);
  const { upgradeCodeIf } = await upgrades();
  await upgradeCodeIf(contacts, await oldCode(now, plan.to, source), approvedPlan).catch(explainMissing);
  const last = (await askLeader(contacts).catch(() => null))?.last;
  if (last?.to === plan.to) return last;
  const problem = 'the report could not be read; plan the rollback again to see the report';
  const message = `the state was rolled back to version ${plan.to}, but ${problem}`;
  throw new ScriptoriumError('UNREACHABLE', message, { outcome: 'executed' });
}

/** Finds the shards that the options name, asks their leaders for the cluster's id and scribes, and calls `use`. */
async function withShards<T>(
  options: RollbackOptions,
  use: (shards: readonly ChosenShard[]) => Promise<T>,
): Promise<T> {
  checkOptions(options);
  const { workers, tls, secret, shard } = options;
  if (secret !== undefined && tls !== undefined)
    throw new ScriptoriumError('BAD_OPTION', 'secret: give either secret or tls, not both');
  const { security, release } =
    secret === undefined
      ? await openSecurity(tls)
      : await (await bySecret()).openAdminSecret(secret, workers, DEADLINE_MILLIS);
  try {
    const first = { ...firstCluster(security), scribes: [], workers };
    const { checkShardZeroHasMachine, findShards } = await shardContacts();
    if (shard === undefined) await checkShardZeroHasMachine(first, 'the option `shard`');
    const chosen = shard === undefined ? [{ label: null, contacts: first }] : await findShards(first, shard);
    const found = await askEachShard(chosen, async (contacts) => {
      const { clusterId, configuration } = (await findLeader(contacts)).status;
      return { ...contacts, clusterId, scribes: configuration.scribes.map(({ address }) => address) };
    });
    return await use(found.map(({ label, answer }) => ({ label, contacts: answer })));
  } finally {
    release();
  }
}

/** Asks the leader for the current version, the earlier states that are kept, and the report of the last rollback. */
async function askLeader(contacts: Contacts): Promise<RollbackAnswer<unknown>> {
  const { KEPT_QUERY, keptIn, readFailure } = await typed();
  const { address, status } = await findLeader(contacts);
  await using client = await Client.connect({
    workers: [address],
    clusterId: status.clusterId,
    shard: contacts.shard,
    tls: contacts.security,
  });
  return await client
    .read(KEPT_QUERY, { deadlineMillis: DEADLINE_MILLIS })
    .then(keptIn, (error) => Promise.reject(readFailure(error)));
}

/** Returns the code for version `to`: the operator's module if given, or else the last code that had that version. */
async function oldCode(
  { version, kept }: RollbackAnswer<unknown>,
  to: number,
  { module, settings }: OldSource,
): Promise<OfferedCode> {
  if (module === undefined && settings !== undefined)
    throw new ScriptoriumError(
      'BAD_OPTION',
      'settings for a rollback require a module; give the module too, or roll back first and then deploy the settings',
    );
  const state = kept.find((one) => one.version === to);
  if (state === undefined) {
    const others = kept.map((one) => one.version).join(' or ');
    const remedy = others === '' ? 'go forward with a migration, or restore from an archive' : `go back to ${others}`;
    throw refused(`the state has version ${version}, and the state of version ${to} is not kept; ${remedy}`);
  }
  if (module !== undefined) return (await (await library()).CodeLibrary.open({ module, settings })).offered;
  if (state.code === null) throw refused(`the code of version ${to} is not known; give the module of that version`);
  return state.code;
}

/**
 * Rethrows an error, with a better remedy for CODE_MISSING. The worker's message says to put the missing module next to
 * the worker's own module. That is not enough for a rollback: the old module usually has the same file name as the new
 * one, so it must also be renamed.
 */
function explainMissing(cause: unknown): never {
  if (!isScriptoriumError(cause) || cause.code !== 'CODE_MISSING') throw cause;
  const remedy =
    "copy the old module into the directory of each worker's module, under another name, and give that file as --machine or `module`";
  const message = `the old code cannot be loaded: ${remedy} (${cause.message})`;
  throw new ScriptoriumError('CODE_MISSING', message, { outcome: cause.outcome, cause });
}

const refused = (message: string): ScriptoriumError =>
  new ScriptoriumError('CHANGE_REFUSED', message, { outcome: 'not-executed' });
