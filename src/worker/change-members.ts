/** A change of the scribes that a client asks for. No scribe is removed while too few others have its packs. */
import { type MembershipChange, planChange } from '../core/membership.ts';
import type { Access } from '../net/security.ts';
import { storageOf } from '../rpc/objects.ts';
import { awaitPassedOn } from '../rpc/pack-lists.ts';
import type { WorkerDriver } from './driver.ts';

/** Rejects like `WorkerDriver.changeMembers`. A scribe that replaces another sees to the packs itself, before it votes. */
export async function changeMembers(driver: WorkerDriver, access: Access, change: MembershipChange): Promise<void> {
  if (change.kind === 'remove' && driver.core.role === 'leader') {
    const { configuration } = driver.core.configuration;
    const leaving = configuration.scribes.find(({ scribeId }) => scribeId === change.scribeId);
    const plan = planChange(configuration, change);
    if (leaving !== undefined && plan.kind === 'append') {
      const { outgoing: _, ...goal } = plan.configuration;
      await awaitPassedOn(access, leaving.address, storageOf(goal));
    }
  }
  await driver.changeMembers(change);
}
