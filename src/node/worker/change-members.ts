/**
 * A change of the configuration that a client asks for. No scribe or archive is given up while it has packs that are short
 * elsewhere, and nothing gets into the log that a server of the cluster could not read.
 */

import { ScriptoriumError } from '../../base/errors.ts';
import { keepsStore, type MembershipChange, planChange } from '../../core/membership.ts';
import type { ArchiveSetting, Configuration } from '../../core/types.ts';
import type { Links } from '../../net/links/links.ts';
import { storageOf } from '../../net/rpc/objects.ts';
import { awaitPassedOn, catalogOnScribes } from '../../net/rpc/packs.ts';
import type { Access } from '../../net/security.ts';
import { NO_CATALOG, type PackCatalog } from '../../wire/packs/pack.ts';
import type { WorkerDriver } from './driver.ts';
import type { Members } from './members.ts';
import { checkAllSpeak, checkNewEnough, protocolNewlyNeeded } from './proposals/protocol-precheck.ts';

/** Rejects with CHANGE_REFUSED or NOT_LEADER. A scribe that replaces another sees to the packs itself, before it votes. */
export async function changeMembers(
  driver: WorkerDriver,
  members: Members,
  access: Access,
  links: Pick<Links, 'status'>,
  change: MembershipChange,
): Promise<void> {
  if (change.kind === 'remove' && driver.core.role === 'leader') {
    const { configuration } = driver.core.configuration;
    const leaving = configuration.scribes.find(({ scribeId }) => scribeId === change.scribeId);
    const plan = planChange(configuration, change);
    if (leaving !== undefined && plan.kind === 'append') {
      const { outgoing: _, ...goal } = plan.configuration;
      await awaitPassedOn(access, leaving.address, storageOf(goal));
    }
  }
  if ('member' in change) await checkNewEnough(change.member, driver, access);
  const protocol = protocolNewlyNeeded(driver, change);
  if (protocol !== null) await checkAllSpeak(protocol, driver, access, links);
  if (change.kind === 'archive' && driver.core.role === 'leader') {
    const current = () => driver.core.configuration.configuration;
    const catalog = strands(current(), change.archive)
      ? await catalogOnScribes(access, members.voterAddresses)
      : NO_CATALOG;
    // More may have been evicted meanwhile, so nothing is awaited between this check and the change.
    if (strands(current(), change.archive)) refuseIfCold(current(), catalog);
  }
  await members.change(change);
}

const strands = (configuration: Configuration, archive: ArchiveSetting | null): boolean =>
  configuration.coldThrough !== undefined && !keepsStore(configuration, archive);

/** Any committed catalog can prove that the cold packs are all dead: what is dead stays dead. */
function refuseIfCold({ archive, coldThrough = 0 }: Configuration, { through, live }: PackCatalog): void {
  if (through >= coldThrough && live.every((id) => id > coldThrough)) return;
  throw new ScriptoriumError(
    'CHANGE_REFUSED',
    `old records of named logs are only in the archive ${archive?.url}, so its place and key must stay; trim or delete those logs first, or make a new cluster with \`init --from ${archive?.url} --archive NEW\``,
  );
}
