/** Has all workers skip a committed log entry that ends their state machines (R33). */
import { pause, systemClock } from '../../../base/clock.ts';
import { isScriptoriumError } from '../../../base/errors.ts';
import type { Index } from '../../../core/types.ts';
import { isRefusal } from '../../../net/rpc/connection.ts';
import { withConnection } from '../../../net/rpc/status-queries.ts';
import { type Contacts, findLeader } from './members.ts';

const TIMEOUT_MILLIS = 15_000;
const PAUSE_MILLIS = 100;

/**
 * Resolves when the order is committed. Asks the next leader if one is lost, which is safe, because the same order twice has
 * no further effect. Rejects with CHANGE_REFUSED if the leader has not stopped before this entry.
 */
export async function skipEntry(contacts: Contacts, index: Index): Promise<void> {
  const end = systemClock.now() + TIMEOUT_MILLIS;
  for (;;) {
    try {
      const { address } = await findLeader(contacts);
      await withConnection(address, contacts, (leader) => leader.call({ kind: 'skip', index }));
      return;
    } catch (error) {
      const isFinal = !isScriptoriumError(error) || error.code === 'CHANGE_REFUSED' || error.code === 'BAD_FRAME';
      if (isFinal || isRefusal(error) || systemClock.now() >= end) throw error;
      await pause(PAUSE_MILLIS);
    }
  }
}
