/**
 * Watches the scribe and the worker in the node's thread, and reports each change of the leader, the members, the
 * alarms or the code. `EmbeddedNode` turns these reports into events for the application.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Alarm } from '../base/alarms/alarms.ts';
import { onChange } from '../base/changes.ts';
import { idleClock, systemClock } from '../base/clock.ts';
import { membersOf, votersOf } from '../core/quorum.ts';
import type { Configuration } from '../core/types.ts';
import { hostAndPort } from '../net/address.ts';
import type { ScribeNode } from '../node/scribe/node.ts';
import type { WorkerNode } from '../node/worker/node.ts';
import { EMPTY_VIEW, type Member, type View } from './channel/view.ts';
import { CodeWatch } from './code-watch.ts';

/** The servers of a node, or the worker of one shard. */
interface Watched {
  readonly worker: WorkerNode | null;
  readonly scribe: ScribeNode | null;
  readonly started: Promise<void>;
  readonly machines?: { readonly alarms: readonly Alarm[] } | undefined;
}

/**
 * The polling interval for changes that raise no notification: an alarm may expire, a deploy may wait for something
 * else, and a node without a worker has nobody to announce its members. A healthy node with a worker is not polled.
 */
const CHECK_MILLIS = 1000;

/** Calls `report` with the current view (leader, members, alarms and code) whenever it changes, until the thread ends. */
export function watchServers(servers: Watched, report: (view: View) => void): void {
  let reported = EMPTY_VIEW;
  let isScheduled = false;
  let isCheckDue = false;
  const code = new CodeWatch(() => changed());
  const compare = (): void => {
    isScheduled = false;
    const view = { ...viewOf(servers, reported), code: code.current(servers.worker) };
    if (!isDeepStrictEqual(view, reported)) report(view);
    reported = view;
    const isSettled = view.leader !== null && view.alarms.length === 0 && (view.code?.state ?? 'running') === 'running';
    if (isSettled || isCheckDue) return;
    isCheckDue = true;
    idleClock.setTimer(CHECK_MILLIS, check);
  };
  const changed = (): void => {
    if (!isScheduled) systemClock.afterThis(compare);
    isScheduled = true;
  };
  const check = (): void => {
    isCheckDue = false;
    changed();
  };
  onChange(changed);
  servers.started.then(changed, changed);
  check();
}

function viewOf(servers: Watched, before: View): Omit<View, 'code'> {
  const worker = servers.worker?.summary;
  const scribe = servers.scribe?.summary;
  const { leader = null, leads = false } = worker?.clusterView ?? {};
  const configuration = worker?.configuration ?? scribe?.configuration;
  return {
    leader: leader && { address: hostAndPort(leader.address), term: leader.term, isSelf: leads },
    members: configuration === undefined ? before.members : membersIn(configuration),
    alarms: [...new Set([...(worker?.alarms ?? []), ...(scribe?.alarms ?? []), ...(servers.machines?.alarms ?? [])])],
  };
}

const membersIn = (configuration: Configuration): Member[] =>
  membersOf(configuration).map(({ address, storageUuid }) => ({
    address,
    isVoter: votersOf(configuration).some((voter) => voter.storageUuid === storageUuid),
  }));
