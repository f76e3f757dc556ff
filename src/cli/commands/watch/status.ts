/**
 * `status`: shows what each server of a running cluster reports, and the alarms that follow from the reports.
 *
 * Exit code 0 means that the cluster is healthy enough for one server to be stopped. A script for a rolling restart can
 * therefore run `status` before it stops each server.
 */

import type { Alarm } from '../../../base/alarms/alarms.ts';
import { aimedAt, alarmAimedAt } from '../../../base/alarms/shard-advice.ts';
import { type ErrorCode, ScriptoriumError } from '../../../base/errors.ts';
import { formatCounted, formatShare } from '../../../base/format.ts';
import { describeTransport } from '../../../net/links/links.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';
import { zoneOf } from '../../../net/status/zones.ts';
import { alarmsAbout, checkHealth, healthOf, stateOf } from '../../../ops/operator/health/checker.ts';
import { titleOf } from '../../../ops/operator/health/facts.ts';
import { describeVersions } from '../../../ops/operator/health/hosts.ts';
import { type DerivedAlarmCode, describe } from '../../../ops/operator/health/kinds.ts';
import { describeServices } from '../../../ops/operator/health/services.ts';
import {
  answered,
  type BrokenLink,
  type ClusterStatus,
  ClusterWatch,
  type ScribeReport,
} from '../../../ops/operator/monitor/cluster-status.ts';
import { SHARD_COLUMNS, shardRow } from '../../../ops/operator/monitor/shards-text.ts';
import { describeSpares, zoneColumn } from '../../../ops/operator/monitor/zones-text.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { assertReached, clusterContacts, contactsIn } from '../../options/cluster-contacts.ts';
import { inShard, watchedShard } from '../../options/shards.ts';
import { json } from '../../options/shared.ts';
import { formatBytes, formatTable, note, print, printable, printJson } from '../../output.ts';

const DAY_MILLIS = 24 * 3600 * 1000;

const options = { ...clusterContacts, shard: watchedShard, json };

/** Maps each alarm that means an outage for clients to the error code with which `status` fails. */
const OUTAGES: ReadonlyMap<string, ErrorCode> = new Map<DerivedAlarmCode, ErrorCode>([
  ['no-quorum', 'NO_QUORUM'],
  ['halted-log', 'HALTED'],
  ['no-leader', 'NO_LEADER'],
  ['machine-without-worker', 'NO_LEADER'],
  ['shard-without-worker', 'NO_LEADER'],
  ['full-memory', 'MEMORY_FULL'],
]);

/** Formats alarms for `status` and `check`. Alarms that differ only in their subject and start time share one line. */
export function alarmLines(alarms: readonly Alarm[]): readonly string[] {
  const groups = new Map<string, Alarm[]>();
  for (const alarm of alarms) {
    const key = JSON.stringify([alarm.severity, alarm.code, describe(alarm), alarm.costs, alarm.remedy]);
    groups.set(key, [...(groups.get(key) ?? []), alarm]);
  }
  return Array.from(groups.values(), (group) => {
    const first = group[0]!;
    const { severity, code, costs, remedy, docs } = first;
    const subjects = group.map(({ subject }) => subject).join(', ');
    const starts = group.flatMap(({ sinceMillis }) => sinceMillis ?? []);
    const since = starts.length === 0 ? '' : ` Since ${new Date(Math.min(...starts)).toISOString()}.`;
    const entry = docs === undefined ? '' : ` See ${docs}`;
    return printable(
      `${severity}: ${code}: ${subjects}: ${describe(first)}. Cost: ${costs}. Remedy: ${remedy}.${since}${entry}`,
    );
  });
}

/** Returns the exit code for `alarms`, which must be sorted most severe first. Throws if any alarm is an outage. */
function exitCodeFor(alarms: readonly Alarm[]): number {
  for (const { code, subject, shard, message, costs, remedy } of alarms) {
    const outage = OUTAGES.get(code);
    const where = shard !== undefined || code === 'machine-without-worker' ? `${subject}: ` : '';
    if (outage !== undefined) throw new ScriptoriumError(outage, printable(`${where}${message}: ${costs}; ${remedy}`));
  }
  if (healthOf(alarms) !== 'bad') return EXIT.done;
  const { subject, message } = alarms[0]!;
  note(printable(`the cluster is not healthy, so do not stop another server: ${subject}: ${message}`));
  return EXIT.foundWrong;
}

/**
 * Returns the text for a worker's `lease` column:
 * - `off`: leases are disabled.
 * - `on`: leases are enabled, but this worker does not lead.
 * - `held` or `not held`: this worker leads, and has or lacks a lease at the moment.
 */
function leaseOf({ role, lease }: WorkerStatus): string {
  if (lease.millis === 0) return 'off';
  if (role !== 'leader') return 'on';
  return lease.held ? 'held' : 'not held';
}

/**
 * Describes the connections that fail. Servers that fail to reach the same address for the same reason share a line.
 */
function brokenLines(links: readonly BrokenLink[]): readonly string[] {
  const tries = new Map<string, string[]>();
  for (const { from, address, why } of links) {
    const line = `${address}: ${why}`;
    tries.set(line, [...(tries.get(line) ?? []), from ?? 'this command']);
  }
  return [...tries].map(([line, from]) => `${from.join(', ')} cannot reach ${line}`);
}

const describeTolerance = ({ failureTolerance }: ClusterStatus): string =>
  failureTolerance < 0
    ? 'none (too few voting scribes are known to be running, up to date and able to store writes)'
    : `${failureTolerance} (how many more voting scribes may be lost before writes stop)`;

const serversIn = ({ scribes, workers }: ClusterStatus) => [
  ...scribes.filter(answered).map(({ scribeId, links, host }) => ({ id: scribeId, links, host })),
  ...workers.map(({ workerId, links, host }) => ({ id: workerId, links, host })),
];

/** Describes the transport, such as the WebSocket library, that each server uses. There is one line per transport. */
function describeLinks(status: ClusterStatus): string[] {
  const ids = new Map<string, string[]>();
  for (const { id, links } of serversIn(status)) {
    if (links === null) continue;
    const transport = describeTransport(links);
    ids.set(transport, [...(ids.get(transport) ?? []), id]);
  }
  return [...ids].map(([transport, served]) => `links of ${[...new Set(served)].join(', ')}: ${transport}`);
}

/** Describes how many days each server's certificate has left, by the server's own clock. Sorted by expiry. */
function describeCertificates(status: ClusterStatus): string[] {
  const ids = new Map<number, string[]>();
  for (const { id, host } of serversIn(status)) {
    if (host?.certificate == null) continue;
    const days = Math.floor((host.certificate.endsMillis - host.wallMillis) / DAY_MILLIS);
    ids.set(days, [...(ids.get(days) ?? []), id]);
  }
  return [...ids]
    .toSorted(([left], [right]) => left - right)
    .map(([days, holders]) => `certificates of ${[...new Set(holders)].join(', ')}: ${daysLeft(days)}`);
}

const daysLeft = (days: number): string => (days < 0 ? 'expired' : `${days} day${days === 1 ? '' : 's'} left`);

/** Says in a few words whether another server may be stopped. */
function verdictOf(alarms: readonly Alarm[]): string {
  if (healthOf(alarms) === 'bad') return 'is NOT healthy';
  return alarms.length === 0 ? 'is healthy' : `is healthy, with ${formatCounted(alarms.length, 'warning')}`;
}

/** Whether the log of `status` is worth showing. It is not if it is shard 0 of a cluster that has only named machines. */
const hasMachine = ({ shards, workers }: ClusterStatus): boolean =>
  shards === undefined || workers.length === 0 || workers.some(({ isIdle }) => !isIdle);

function describePosition({ leader, commitIndex, appliedIndex }: ClusterStatus): string {
  return `leader ${leader ?? 'none'}, commit ${commitIndex}${appliedIndex === null ? '' : `, applied ${appliedIndex}`}`;
}

function scribeTable(status: ClusterStatus, alarms: readonly Alarm[]): string {
  const withZone = zoneColumn(status.scribes.filter(answered).map(zoneOf));
  const ofLog = <Cell>(...cells: Cell[]): Cell[] => (hasMachine(status) ? cells : []);
  const rowOf = (scribe: ScribeReport): (string | number)[] =>
    answered(scribe)
      ? [
          scribe.scribeId,
          scribe.address,
          stateOf(alarmsAbout(alarms, titleOf(scribe))),
          ...ofLog<string | number>(
            scribe.tail.index,
            scribe.durableIndex,
            scribe.commitIndex,
            formatBytes(scribe.logBytes),
            scribe.snapshot?.index ?? 'none',
            scribe.maxLeaseMillis,
          ),
        ]
      : [scribe.scribeId ?? '?', scribe.address, scribe.state];
  return formatTable([
    withZone(
      ['scribe', 'address', 'state', ...ofLog('tail', 'durable', 'commit', 'log', 'snapshot', 'lease ms')],
      'zone',
    ),
    ...status.scribes.map((scribe) => withZone(rowOf(scribe), answered(scribe) ? zoneOf(scribe) : null)),
  ]);
}

function workerTable({ workers, unreachableWorkers }: ClusterStatus): string {
  const withZone = zoneColumn(workers.map(zoneOf));
  const rowOf = (worker: WorkerStatus): (string | number)[] => [
    worker.workerId,
    worker.role,
    worker.notReady?.split(':')[0] ?? 'ready',
    worker.tailIndex,
    worker.commitIndex,
    worker.appliedIndex,
    leaseOf(worker),
    worker.memory === null ? '' : formatShare(worker.memory.share),
    worker.isIdle ? 'none' : worker.machine,
    worker.code.slice(0, 6),
  ];
  return formatTable([
    withZone(['worker', 'role', 'state', 'tail', 'commit', 'applied', 'lease', 'memory', 'machine', 'code'], 'zone'),
    ...workers.map((worker) => withZone(rowOf(worker), zoneOf(worker))),
    ...unreachableWorkers.map((at) => withZone([at, 'unreachable'], null)),
  ]);
}

/**
 * Prints the verdict and its reasons first, and the details below. Terms are left to `--json`: a candidate raises the term by
 * a random amount, so the number says nothing about how many elections there were.
 */
function printStatus(status: ClusterStatus, alarms: readonly Alarm[], shard: string | undefined): void {
  const shown = shard ?? (status.shards && '0');
  const position = `; ${shown === undefined ? '' : `shard ${shown}: `}${describePosition(status)}`;
  print(`cluster ${status.clusterId ?? 'unknown'} ${verdictOf(alarms)}${hasMachine(status) ? position : ''}`);
  for (const line of alarmLines(alarms)) print(line);
  print(`failure tolerance: ${describeTolerance(status)}`);
  print(scribeTable(status, alarms));
  if (hasMachine(status) && status.workers.length + status.unreachableWorkers.length > 0) print(workerTable(status));
  if (status.shards !== undefined)
    print(formatTable([SHARD_COLUMNS, ...status.shards.map((shard) => shardRow(shard, alarms).cells)]));
  for (const line of describeServices(status.workers).lines) print(printable(aimedAt(shard, line)));
  for (const line of describeSpares(status.workers)) print(printable(line));
  for (const line of brokenLines(status.brokenLinks)) print(printable(line));
  for (const line of describeVersions({ cluster: status })) print(printable(line));
  for (const line of describeLinks(status)) print(line);
  for (const line of describeCertificates(status)) print(line);
  for (const line of describeMachineSettings(status.workers)) print(printable(line));
  for (const { workerId, deploy } of status.workers)
    if (deploy !== null) print(printable(`${workerId} is waiting to deploy the code ${deploy.wanted.slice(0, 6)}`));
}

/** Describes the machine settings, in one line per code version. During a deploy, workers may run two versions. */
function describeMachineSettings(workers: readonly WorkerStatus[]): Set<string> {
  const lines = workers
    .filter(({ machineSettings }) => machineSettings !== undefined)
    .map(
      ({ code, machineSettings }) => `the code ${code.slice(0, 6)} has the settings ${JSON.stringify(machineSettings)}`,
    );
  return new Set(lines);
}

export const status = defineCommand({
  name: 'status',
  examples: [
    '--cluster data/cluster.json',
    '--peers a:7101 --secret-file token',
    '--peers a:7101 --secret-file token --shard seats/3',
    '--peers 127.0.0.1:7101,127.0.0.1:7102 --json',
  ],
  options,
  async run(settings) {
    const { contacts, file } = await contactsIn(settings);
    const recovered = file?.recovered;
    const found = await new ClusterWatch().poll(await inShard(contacts, settings.shard));
    assertReached(found);
    const alarms = checkHealth({ cluster: found }).map((alarm) => alarmAimedAt(settings.shard, alarm));
    if (settings.json) printJson({ ...found, alarms, ...(recovered !== undefined && { recovered }) });
    else {
      printStatus(found, alarms, settings.shard);
      if (recovered !== undefined)
        print(`recovered unsafely from cluster ${recovered.clusterId} at entry ${recovered.tail.index}`);
    }
    return exitCodeFor(alarms);
  },
});
