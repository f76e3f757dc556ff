/** The shop without a cluster: the real client, query service and state machine, connected in this process. */

import { machineClient } from '../../../../src/apps/typed/client/machine-client.ts';
import { TYPED_QUERY } from '../../../../src/apps/typed/format/calls.ts';
import { queriesService } from '../../../../src/apps/typed/server/services.ts';
import { ScriptoriumError } from '../../../../src/base/errors.ts';
import type { LogService } from '../../../../src/node/client/log-service.ts';
import type { StateMachine } from '../../../../src/node/machine/contract.ts';
import { Entry } from '../../../../src/node/machine/entry.ts';
import shop from './shop.ts';

export function localShop(machine: StateMachine = shop(undefined)) {
  const log: Uint8Array[] = [];
  const counts = { evaluations: 0, descriptions: 0, openReads: 0 };
  /** A test replaces `deliver` to delay answers on their way to the client. */
  const network = { deliver: (_query: Uint8Array): Promise<void> | void => {} };
  const read = async (query: Uint8Array): Promise<Uint8Array> => {
    counts[query[0] === TYPED_QUERY.describe ? 'descriptions' : 'evaluations']++;
    try {
      return new Uint8Array(machine.read(query));
    } catch (cause) {
      throw new ScriptoriumError('COMMAND_FAILED', String(cause));
    }
  };
  const server = queriesService({ readApplied: read, barrier: () => Promise.resolve() });
  const service: Pick<LogService, 'propose' | 'read'> = {
    async propose(command) {
      const index = log.push(command);
      const result = machine.apply(command, new Entry(index, 1, 1000)) as Uint8Array;
      server.applied?.(true);
      return { index, result };
    },
    async read(query, { deadlineMillis = 5000, signal } = {}) {
      counts.openReads++;
      try {
        const answer = await (server.read?.(query, { timeoutMillis: deadlineMillis, signal }) ?? read(query));
        await network.deliver(query);
        return answer;
      } finally {
        counts.openReads--;
      }
    },
  };
  const connect = () => machineClient<typeof shop>(service as LogService);
  return { ...connect(), connect, log, counts, network };
}
