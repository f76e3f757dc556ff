/** Connects a CLI command to the leader of a running cluster, to use its named logs or its typed machine. */

import { NamedLogs } from '../../../apps/logs/client/named-logs.ts';
import { NAMED_LOGS } from '../../../apps/logs/module.ts';
import { logsStats } from '../../../apps/logs/server/status.ts';
import { pause, systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { leaderAmong } from '../../../net/rpc/status-queries.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';
import { Client } from '../../../node/client/client.ts';
import { checkHasMachine } from '../../../ops/operator/control/shard-contacts.ts';
import { type ClusterContacts, ClusterWatch } from '../../../ops/operator/monitor/cluster-status.ts';
import { EXIT } from '../../command.ts';
import { assertReached, contactsIn } from '../../options/cluster-contacts.ts';
import { badOption, type Settings } from '../../options/options.ts';
import { inShard, type shardContacts } from '../../options/shards.ts';
import { printable } from '../../output.ts';

/** The deadline of each call. It outlasts a failover, because a failed shell pipeline cannot simply be rerun. */
export const DEADLINE_MILLIS = 30_000;
const RETRY_MILLIS = 200;

const noLeader = (): ScriptoriumError =>
  new ScriptoriumError('NO_LEADER', 'no worker leads, so nothing was done; run `scriptorium status` to see why');

/**
 * Returns the leader's status, from which the caller can tell whether the state machine has named logs. A leader that
 * is not ready may not report their statistics yet. So this function waits until the leader reports those statistics or
 * is ready. Rejects with NO_LEADER after `DEADLINE_MILLIS`.
 */
async function findLeader(contacts: ClusterContacts): Promise<WorkerStatus> {
  const watch = new ClusterWatch();
  for (const end = systemClock.now() + DEADLINE_MILLIS; systemClock.now() < end; await pause(RETRY_MILLIS)) {
    const found = await watch.pollShard(contacts);
    assertReached(found);
    checkHasMachine(found, '--shard');
    const leader = leaderAmong(found.workers);
    if (leader?.leader != null && (logsStats(leader) !== undefined || leader.notReady === null)) return leader;
  }
  throw noLeader();
}

/**
 * Returns a client for the cluster. Throws BAD_OPTION if the cluster's state machine has no named logs. Every typed
 * machine has them.
 * @param refusal - The end of that error's message, which begins with "these workers run MACHINE, ".
 */
export async function connectTo(settings: Settings<typeof shardContacts>, refusal: string): Promise<Client> {
  const contacts = await inShard((await contactsIn(settings)).contacts, settings.shard);
  const status = await findLeader(contacts);
  const { machine, clusterId, leader, workers } = status;
  if (logsStats(status) === undefined) throw badOption(`these workers run ${printable(machine)}, ${refusal}`);
  const addresses = new Set([
    ...(settings.shard === undefined ? settings.workers : []),
    ...[leader!, ...workers].map(({ address }) => address),
  ]);
  const { shard, security: tls } = contacts.access ?? {};
  return await Client.connect({ workers: [...addresses], clusterId, shard, tls });
}

/**
 * Returns a client for shard 0 if `name` is a machine that spreads its logs over several shards by their names.
 * Otherwise returns null. The logs of a typed machine are not spread: each shard has the events that it has emitted.
 * Waits until one of the shards has a leader, and rejects with NO_LEADER after `DEADLINE_MILLIS`.
 */
async function connectIfSpread(settings: Settings<typeof shardContacts>, name: string): Promise<Client | null> {
  if (name.includes('/')) return null;
  const { contacts } = await contactsIn(settings);
  const watch = new ClusterWatch();
  for (const end = systemClock.now() + DEADLINE_MILLIS; systemClock.now() < end; await pause(RETRY_MILLIS)) {
    const found = await watch.poll(contacts);
    assertReached(found);
    const own = (found.shards ?? []).filter(({ machine }) => machine === name);
    if (own.length < 2) return null;
    // Only a leader's own answer counts, because the other workers may still name a leader that has crashed.
    const leaders = own.flatMap(({ status }) => leaderAmong(status.workers) ?? []);
    if (leaders.some(({ machine }) => machine !== NAMED_LOGS.name)) return null;
    const known = leaders.flatMap(({ leader, workers }) => (leader === null ? [] : [leader, ...workers]));
    const workers = [...new Set(known.map(({ address }) => address))];
    if (workers.length > 0) return await Client.connect({ workers, tls: contacts.access?.security });
  }
  throw noLeader();
}

/**
 * Connects to the cluster, calls `use` with its named logs, and disconnects. Resolves with the exit code for success.
 */
export async function withLogs(
  settings: Settings<typeof shardContacts>,
  use: (logs: NamedLogs) => Promise<void>,
): Promise<number> {
  const refusal = 'which has no named logs: nothing was done; start a cluster with --machine scriptorium/logs';
  const { shard } = settings;
  const options = { deadlineMillis: DEADLINE_MILLIS };
  const spread = shard === undefined ? null : await connectIfSpread(settings, shard);
  await using client = spread ?? (await connectTo(settings, refusal));
  await use(new NamedLogs(spread === null ? client : await spread.machine(shard!, options), options));
  return EXIT.done;
}
