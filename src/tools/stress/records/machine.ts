/**
 * The state machine of a default stress run: the named logs and the key-value store in one. Two machines would have two
 * leaders, so a fault would hit either the load of records or the clients whose answers are checked for linearizability.
 * In one machine they share the leader, the batches and the snapshots.
 *
 * Workers send commands and queries of their own to the named logs, so those keep their format. Each command and query
 * for the store has one more byte in front (store-mark.ts).
 */
import createKeyValueStore from '../../../apps/kv/machine.ts';
import createNamedLogs from '../../../apps/logs/state/machine.ts';
import type { BuiltInStateMachine } from '../../../node/machine/built-in-contract.ts';
import { STORE_MARK } from './store-mark.ts';

export default function createLogsAndStore(): BuiltInStateMachine {
  // The method `freeze` of the named logs would leave the store out.
  const { freeze: _, ...logs } = createNamedLogs();
  const store = createKeyValueStore();
  return {
    ...logs,
    apply: (command, context) =>
      command[0] === STORE_MARK ? store.apply(command.subarray(1), context) : logs.apply(command, context),
    read: (query, ...rest) =>
      query[0] === STORE_MARK ? store.read!(query.subarray(1), ...rest) : logs.read!(query, ...rest),
    *snapshot() {
      yield* logs.snapshot!();
      yield* store.snapshot!();
    },
    restore(pieces) {
      // The named logs take only their own pieces, and the store takes all that are left.
      const iterator = pieces[Symbol.iterator]();
      const rest = { [Symbol.iterator]: () => iterator };
      logs.restore!(rest);
      store.restore!(rest);
    },
  };
}
