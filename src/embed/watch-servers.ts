/** In the node's thread: notices what the application has events for. */
import { isDeepStrictEqual } from 'node:util';
import { onChange } from '../base/changes.ts';
import { idleClock, systemClock } from '../base/clock.ts';
import { membersOf, votersOf } from '../core/quorum.ts';
import type { Configuration } from '../core/types.ts';
import { hostAndPort } from '../net/address.ts';
import { EMPTY_VIEW, type Member, type View } from './channel/view.ts';
import type { Servers } from './servers.ts';

/** For what nobody announces: a leader's long silence, an alarm that expires, the members without a worker. */
const CHECK_MILLIS = 1000;

/** Calls `tell` with each new view, until the thread ends. */
export function watchServers(servers: Servers, tell: (view: View) => void): void {
  let told = EMPTY_VIEW;
  let isScheduled = false;
  const compare = (): void => {
    isScheduled = false;
    const view = viewOf(servers, told);
    if (!isDeepStrictEqual(view, told)) tell(view);
    told = view;
  };
  const changed = (): void => {
    if (!isScheduled) systemClock.afterThis(compare);
    isScheduled = true;
  };
  const check = (): void => {
    changed();
    idleClock.setTimer(CHECK_MILLIS, check);
  };
  onChange(changed);
  servers.started.then(changed, changed);
  check();
}

function viewOf(servers: Servers, before: View): View {
  const worker = servers.worker?.summary;
  const scribe = servers.scribe?.summary;
  const { leader = null, leads = false } = worker?.clusterView ?? {};
  const configuration = worker?.configuration ?? scribe?.configuration;
  return {
    leader: leader && { address: hostAndPort(leader.address), term: leader.term, isSelf: leads },
    members: configuration === undefined ? before.members : membersIn(configuration),
    alarms: [...new Set([...(worker?.alarms ?? []), ...(scribe?.alarms ?? [])])],
  };
}

const membersIn = (configuration: Configuration): Member[] =>
  membersOf(configuration).map(({ address, storageUuid }) => ({
    address,
    isVoter: votersOf(configuration).some((voter) => voter.storageUuid === storageUuid),
  }));
