/** Lets an operator see how far each delivery to a shard has come, and move a stuck delivery past its obstacle. */
import { checkArgument, integer, matching, OBJECT, withMethods } from '../../../base/options.ts';
import type { CallOptions, LogService } from '../../../node/client/log-service.ts';
import { DELIVERIES_LOG } from '../../logs/format/names.ts';
import { LOG_STATUS, STATUS_QUERY } from '../../logs/format/queries.ts';
import { describeMachine, resultOf } from '../client/outcomes.ts';
import { decodeOutcomes } from '../format/calls.ts';
import { progressIn, SKIP_DELIVERY, SOURCE_NAME, sourcesIn } from './format.ts';

/** The progress of the delivery from one event log of one shard. */
export interface Delivery {
  /** The sending shard and its event log, such as `seats/3:held`. */
  readonly source: string;
  /** The index of the last event that was dealt with. Events for other shards are counted up to a second later. */
  readonly index: number;
  /**
   * Null unless the delivery is stuck. Then it is the index after which a skip would continue: that of the event that
   * fails, of the last event that was trimmed, or of the last event that has survived a restore of the sender.
   */
  readonly stuckAt: number | null;
}

/** The deliveries that one shard receives. The methods can fail as a command can, and are safe to retry. */
export interface Deliveries {
  /** Resolves with the deliveries that have begun, sorted by their sources. */
  list(options?: CallOptions): Promise<Delivery[]>;
  /**
   * Gives up what a stuck delivery is stuck at, and records that in the named log `scriptorium:deliveries`. Takes an
   * item of `list`. Resolves with false, and changes nothing, if the delivery is not stuck there any more.
   */
  skip(delivery: Pick<Delivery, 'source' | 'stuckAt'>, options?: CallOptions): Promise<boolean>;
}

const SERVICE = withMethods('a Client, or a shard of a named machine', 'propose', 'read');
const SOURCE = matching('a shard and its event log, such as seats/3:held', SOURCE_NAME);

/** Reads the cursors of all deliveries. Rejects with BAD_OPTION if the state machine is not a typed one. */
export async function readCursors(service: LogService, options: CallOptions): Promise<ReadonlyMap<string, number>> {
  await describeMachine(service, options);
  return LOG_STATUS.decode(await service.read(STATUS_QUERY.encode(DELIVERIES_LOG), options)).cursors;
}

/**
 * Returns the deliveries that a shard receives, as its machine's option `receives` describes them. `service` is one
 * shard of the receiving machine.
 * @example
 * const deliveries = deliveriesOf(cluster.service);
 * for (const delivery of await deliveries.list()) await deliveries.skip(delivery);
 * @throws BAD_OPTION.
 */
export function deliveriesOf(service: LogService): Deliveries {
  checkArgument('service', service, SERVICE);
  return {
    async list(options = {}) {
      const cursors = await readCursors(service, options);
      return sourcesIn(cursors)
        .sort()
        .map((source) => {
          const { cursor, obstacle } = progressIn(cursors, source);
          return { source, index: cursor.index, stuckAt: obstacle?.index ?? null };
        });
    },
    async skip(delivery, options = {}) {
      checkArgument('delivery', delivery, OBJECT);
      const { source, stuckAt } = delivery;
      checkArgument('delivery.source', source, SOURCE);
      if (stuckAt === null) return false;
      checkArgument('delivery.stuckAt', stuckAt, integer(0));
      // Check first that the machine is typed. A byte-level state machine could mistake the command for one of its own.
      await describeMachine(service, options);
      const command = SKIP_DELIVERY.encode({ source, index: stuckAt });
      const { result } = await service.propose(command, { ...options, evenIfFull: true });
      return resultOf('skip', decodeOutcomes(result, 2)[1]!) === true;
    },
  };
}
