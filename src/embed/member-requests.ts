/** The requests about the cluster's members that run in the node's thread (see requests.ts). */

import { ScriptoriumError } from '../base/errors.ts';
import { lazily } from '../base/shortage.ts';
import { membersOf } from '../core/quorum.ts';
import type { ScribeMember } from '../core/types.ts';
import type { Contacts } from '../ops/operator/control/members.ts';
import type { Servers } from './servers.ts';

const importRemoval = lazily(() => import('../ops/operator/control/remove-member.ts'));
const importStatus = lazily(() => import('../ops/operator/monitor/cluster-status.ts'));

export interface RemovalInput {
  readonly allowZoneRisk: boolean;
  readonly deadlineMillis: number;
}

export interface Context {
  readonly servers: Servers;
}

/** Returns the addresses and the operator's certificate with which this node reaches its cluster. */
async function contactsOf(servers: Servers): Promise<Contacts> {
  const { scribe, worker } = servers;
  const clusterId = scribe?.clusterId ?? worker?.status().clusterId;
  if (clusterId === undefined)
    throw new ScriptoriumError('UNREACHABLE', `this node has not found its cluster yet: ${servers.whyNotReady()}`);
  const known = [scribe?.summary.configuration, worker?.summary.configuration];
  const members = known.flatMap((configuration) => (configuration === undefined ? [] : membersOf(configuration)));
  return {
    clusterId,
    security: await servers.operatorIn(clusterId),
    scribes: [...new Set([...(scribe === null ? [] : [servers.address]), ...members.map(({ address }) => address)])],
    workers: worker === null ? [] : [worker.address],
  };
}

async function remove(
  servers: Servers,
  input: RemovalInput,
  choose: (members: readonly ScribeMember[]) => ScribeMember | undefined,
): Promise<void> {
  const { removeMember } = await importRemoval();
  await removeMember(await contactsOf(servers), { ...input, choose });
}

export const MEMBER_REQUESTS = {
  async failureTolerance({ servers }: Context, _: null): Promise<number> {
    const { ClusterWatch } = await importStatus();
    const contacts = await contactsOf(servers);
    return (await new ClusterWatch().poll({ ...contacts, access: contacts })).failureTolerance;
  },

  removeMember: ({ servers }: Context, { address, ...input }: RemovalInput & { readonly address: string }) =>
    remove(servers, input, (members) => {
      const member = members.find((one) => one.address === address);
      if (member !== undefined) return member;
      const addresses = members.map((one) => one.address).join(', ');
      throw new ScriptoriumError('BAD_OPTION', `address: no member is at ${address}; the members are ${addresses}`);
    }),

  /** Removes this node's own scribe, if the node has a scribe. */
  async leave({ servers }: Context, input: RemovalInput): Promise<void> {
    if (!servers.hasScribe) return;
    const own = servers.scribe?.status();
    // A scribe that is joining would be added again, and might get its vote just before its disk is deleted.
    if (own?.state !== 'ok' && own?.state !== 'removed') {
      const message = `only a voter can be decommissioned, and this node is not ready: ${servers.whyNotReady()}`;
      throw new ScriptoriumError('CHANGE_REFUSED', message);
    }
    await remove(servers, input, (members) => members.find(({ storageUuid }) => storageUuid === own.storageUuid));
  },
};
