/**
 * Makes all workers skip a poison entry: a committed log entry that crashes every state machine that applies it. The
 * leader writes the skip order into the log, so that all workers skip the same entry (R33).
 */
import { pause, systemClock } from '../../../base/clock.ts';
import { isScriptoriumError } from '../../../base/errors.ts';
import type { Index } from '../../../core/types.ts';
import { isRefusal } from '../../../net/rpc/server-refusal.ts';
import { withConnection } from '../../../net/rpc/status-queries.ts';
import { type Contacts, findLeader } from './members.ts';

const TIMEOUT_MILLIS = 15_000;
const PAUSE_MILLIS = 100;

/**
 * Orders the entry `index` to be skipped, and resolves when the order is committed. If the leader fails, the request is
 * sent again to the next leader, which is safe because a second order has no effect. Rejects with CHANGE_REFUSED unless
 * the leader's state machine is stuck just before this entry, all scribes answer, and no snapshot may cover the entry.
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
