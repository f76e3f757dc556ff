/**
 * A change of the configuration that a client asks for. No scribe or archive is given up while it has data blobs that are short
 * elsewhere, and nothing gets into the log that a server of the cluster could not read.
 */

import { ScriptoriumError } from '../../base/errors.ts';
import { isSingleEntryChange, keepsStore, type MembershipChange, planChange } from '../../core/membership.ts';
import { membersOf } from '../../core/quorum.ts';
import type { ArchiveSetting, ScribeMember } from '../../core/types.ts';
import type { Links } from '../../net/links/links.ts';
import { awaitReplicated, dataBlobsOnlyOn, dataBlobsOnNoScribe } from '../../net/rpc/data-blobs.ts';
import { storageOf } from '../../net/rpc/objects.ts';
import { askEach, scribeIn, scribeStatus } from '../../net/rpc/status-queries.ts';
import type { Access } from '../../net/security.ts';
import { serversLackingProtocol } from '../../net/status/protocols.ts';
import { PROTOCOL_MIN, protocolOfConfiguration } from '../../wire/protocols.ts';
import type { ColdTier } from './built-in-service.ts';
import type { WorkerDriver } from './driver.ts';
import type { Members } from './members.ts';

/** Rejects with CHANGE_REFUSED or NOT_LEADER. A scribe that replaces another fetches the data blobs that are not cold, before it votes. */
export async function changeMembers(
  driver: WorkerDriver,
  members: Members,
  access: Access,
  links: Pick<Links, 'status'>,
  cold: ColdTier | null,
  change: MembershipChange,
): Promise<void> {
  if ('scribeId' in change && driver.core.role === 'leader') {
    const { configuration } = driver.core.configuration;
    const leaving = configuration.scribes.find(({ scribeId }) => scribeId === change.scribeId);
    const plan = planChange(configuration, change);
    if (leaving !== undefined && plan.kind === 'append' && !isSingleEntryChange(configuration, change)) {
      const { outgoing: _, ...goal } = plan.configuration;
      if (change.kind === 'remove')
        await awaitReplicated(access, leaving.address, storageOf(goal), configuration.coldThrough);
      // While a change is under way, a removal only takes back the scribe that joins.
      if (cold?.through && configuration.target === undefined)
        await verifyLastCopies(access, leaving, configuration.scribes, cold);
    }
  }
  if ('member' in change) await checkNewEnough(change.member, driver, access);
  const protocol = protocolNewlyNeeded(driver, change);
  if (protocol !== null) await checkAllSpeak(protocol, driver, access, links);
  if (change.kind === 'archive' && driver.core.role === 'leader') {
    const current = () => driver.core.configuration.configuration;
    const leaves = (): boolean => !keepsStore(current(), change.archive);
    const { quorum } = storageOf(current());
    // A release that was long on its way may have reached the scribes just before its data blobs ceased to be cold.
    const absent =
      leaves() && current().archive?.tiering ? await dataBlobsOnNoScribe(access, members.voterAddresses, quorum) : [];
    // More may have been evicted meanwhile, so nothing is awaited between this check and the change.
    if (leaves() && (absent.length > 0 || current().coldThrough !== undefined)) throw stillNeeded(current().archive);
  }
  await members.change(change);
}

/** A scribe that does not answer has no copy that could be kept, so it never holds up its own replacement. */
async function verifyLastCopies(
  access: Access,
  leaving: ScribeMember,
  all: readonly ScribeMember[],
  { url, through, verify }: ColdTier,
): Promise<void> {
  const others = all.filter((one) => one !== leaving).map(({ address }) => address);
  const ids = (await dataBlobsOnlyOn(access, leaving.address, others)).filter((id) => id <= through);
  if (ids.length === 0) return;
  const refusal = (why: string): ScriptoriumError =>
    new ScriptoriumError(
      'CHANGE_REFUSED',
      `no other scribe has ${ids.length} of the data blobs on ${leaving.scribeId}, and their copies in the archive ${url} are not verified (${why}); fix that, or give another scribe room for them, then ask again`,
    );
  if (verify === undefined) throw refusal('the leader does not write there');
  await verify(ids).catch((error: Error) => Promise.reject(refusal(error.message)));
}

function stillNeeded(archive: ArchiveSetting | undefined): ScriptoriumError {
  const first = archive?.tiering ? 'run `archive set --archive-tiering off`, and ' : '';
  return new ScriptoriumError(
    'CHANGE_REFUSED',
    `scribes have left old records of named logs to the archive ${archive?.url}, so its place and key must stay; ${first}ask again when \`status\` shows that they are back; if they do not fit, trim those logs or give the scribes larger disks`,
  );
}

/** The protocol that all servers must speak after this change; null if that stays the same. */
function protocolNewlyNeeded({ core }: WorkerDriver, change: MembershipChange): number | null {
  if (core.role !== 'leader') return null;
  const { configuration } = core.configuration;
  const plan = planChange(configuration, change);
  if (plan.kind !== 'append') return null;
  const needed = protocolOfConfiguration(plan.configuration);
  return needed > protocolOfConfiguration(configuration) ? needed : null;
}

/** Refuses a change of the configuration after which the cluster would have a server that cannot read its log. */
async function checkAllSpeak(
  protocol: number,
  driver: WorkerDriver,
  access: Access,
  links: Pick<Links, 'status'>,
): Promise<void> {
  const addresses = membersOf(driver.core.configuration.configuration).map(({ address }) => address);
  const scribes = (await askEach(addresses, access)).flatMap((asked) => scribeIn(asked) ?? []);
  const behind = serversLackingProtocol(protocol, driver.core.configuration.configuration, scribes, links.status());
  if (behind.length === 0) return;
  const remedy = 'upgrade them or bring them back, then ask again';
  throw new ScriptoriumError(
    'CHANGE_REFUSED',
    `all servers must speak protocol ${protocol} for this, but ${behind.join(', ')}: ${remedy}`,
  );
}

/** A scribe that is too old for the log would never catch up. One that does not answer may be added: it gets no vote till then. */
async function checkNewEnough(
  { scribeId, address }: ScribeMember,
  { core }: WorkerDriver,
  access: Access,
): Promise<void> {
  const needed = protocolOfConfiguration(core.configuration.configuration);
  const status = needed > PROTOCOL_MIN && core.role === 'leader' ? await scribeStatus(address, access) : null;
  if (status === null || status.host.protocol >= needed) return;
  const why = `scribe ${scribeId} speaks protocol ${status.host.protocol}, and this cluster uses ${needed}`;
  throw new ScriptoriumError('CHANGE_REFUSED', `${why}: upgrade it, then ask again`);
}
