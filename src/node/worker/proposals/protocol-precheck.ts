/** Refuses a change of the configuration after which the cluster would have a server that cannot read its log. */

import { ScriptoriumError } from '../../../base/errors.ts';
import { type MembershipChange, planChange } from '../../../core/membership.ts';
import { membersOf } from '../../../core/quorum.ts';
import type { ScribeMember } from '../../../core/types.ts';
import type { Links } from '../../../net/links/links.ts';
import { askEach, scribeIn, scribeStatus } from '../../../net/rpc/status-queries.ts';
import type { Access } from '../../../net/security.ts';
import { protocolOfServer, whoIsBehind } from '../../../net/status/protocols.ts';
import { PROTOCOL_MIN, protocolOfConfiguration } from '../../../wire/protocols.ts';
import type { WorkerDriver } from '../driver.ts';

/** The protocol that all servers must speak after this change; null if that stays the same. */
export function protocolNewlyNeeded({ core }: WorkerDriver, change: MembershipChange): number | null {
  if (core.role !== 'leader') return null;
  const { configuration } = core.configuration;
  const plan = planChange(configuration, change);
  if (plan.kind !== 'append') return null;
  const needed = protocolOfConfiguration(plan.configuration);
  return needed > protocolOfConfiguration(configuration) ? needed : null;
}

export async function checkAllSpeak(
  protocol: number,
  driver: WorkerDriver,
  access: Access,
  links: Pick<Links, 'status'>,
): Promise<void> {
  const addresses = membersOf(driver.core.configuration.configuration).map(({ address }) => address);
  const scribes = (await askEach(addresses, access)).flatMap((asked) => scribeIn(asked) ?? []);
  const behind = whoIsBehind(protocol, driver.core.configuration.configuration, scribes, links.status());
  if (behind.length === 0) return;
  const remedy = 'upgrade them or bring them back, then ask again';
  throw new ScriptoriumError(
    'CHANGE_REFUSED',
    `all servers must speak protocol ${protocol} for this, but ${behind.join(', ')}: ${remedy}`,
  );
}

/** A scribe that is too old for the log would never catch up. One that does not answer may be added: it gets no vote till then. */
export async function checkNewEnough(
  { scribeId, address }: ScribeMember,
  { core }: WorkerDriver,
  access: Access,
): Promise<void> {
  const needed = protocolOfConfiguration(core.configuration.configuration);
  const status = needed > PROTOCOL_MIN && core.role === 'leader' ? await scribeStatus(address, access) : null;
  if (status === null || protocolOfServer(status) >= needed) return;
  const why = `scribe ${scribeId} speaks protocol ${protocolOfServer(status)}, and this cluster uses ${needed}`;
  throw new ScriptoriumError('CHANGE_REFUSED', `${why}: upgrade it, then ask again`);
}
