/**
 * Checks the history of the bank workload of a stress run (bank.ts). Each transfer appends its id and a comma to the
 * bank's ledger, so the ledger lists the transfers in the order in which they took effect. Each answer includes the
 * ledger's length in bytes, which shows where in that order the call took effect. Unlike a general linearizability
 * check, this check therefore need not search for an order. The history is valid if:
 * - every acknowledged transfer is in the ledger, and no transfer is there twice;
 * - every answer equals the balances that result from the ledger up to that call;
 * - a call that began after another call had ended also took effect after that call.
 *
 * If all of this holds, the bank is linearizable, and no money appeared or vanished.
 */
import { ACCOUNTS, type BankOperation, type BankPhase } from './bank.ts';

interface Place {
  readonly id: number;
  /** Balances of all accounts after this transfer. */
  readonly balances: readonly number[];
}

const describe = ({ client, action, startedAt, ending }: BankOperation): string => {
  const what =
    action.kind === 'balances'
      ? 'balances'
      : `transfer ${action.id}: ${action.amount} from ${action.from} to ${action.to}`;
  if (ending.kind !== 'answered') return `[${startedAt}, ∞] ${client} ${what} → ${ending.kind}`;
  const { balances, ledgerBytes } = ending.result;
  return `[${startedAt}, ${ending.at}] ${client} ${what} → ${balances.join(' ')} at ${ledgerBytes}`;
};

/** Returns a description of the first violation, or null if the history is valid. */
export function checkBank({ operations, ledger }: BankPhase): string | null {
  const transfers = new Map<number, BankOperation>();
  for (const operation of operations)
    if (operation.action.kind === 'transfer') transfers.set(operation.action.id, operation);

  /** The state after each transfer, keyed by the length of the ledger at that point. */
  const places = new Map<number, Place>([[0, { id: 0, balances: new Array(ACCOUNTS).fill(0) }]]);
  const found = new Set<number>();
  let bytes = 0;
  let balances: readonly number[] = places.get(0)!.balances;
  for (const text of ledger.split(',').slice(0, -1)) {
    const id = Number(text);
    const operation = transfers.get(id);
    if (operation?.action.kind !== 'transfer') return `the ledger has transfer ${text}, which nobody asked for`;
    if (found.has(id)) return `took effect twice: ${describe(operation)}`;
    if (operation.ending.kind === 'not-executed') return `took effect, and was promised not to: ${describe(operation)}`;
    found.add(id);
    const { from, to, amount } = operation.action;
    balances = balances.map((balance, at) => balance + (at === to ? amount : 0) - (at === from ? amount : 0));
    bytes += text.length + 1;
    places.set(bytes, { id, balances });
  }

  for (const operation of operations) {
    const { action, ending } = operation;
    if (ending.kind !== 'answered') continue;
    const answer = ending.result;
    if (action.kind === 'transfer' && !found.has(action.id)) return `acknowledged and lost: ${describe(operation)}`;
    const place = places.get(answer.ledgerBytes);
    if (place === undefined) return `the ledger never had the length in this answer: ${describe(operation)}`;
    if (action.kind === 'transfer' && place.id !== action.id)
      return `${describe(operation)}, but the ledger has transfer ${place.id} there`;
    const expected =
      action.kind === 'transfer' ? [place.balances[action.from], place.balances[action.to]] : place.balances;
    if (answer.balances.join() !== expected.join())
      return `${describe(operation)}, but the balances there were ${expected.join(' ')}`;
  }
  return outOfOrder(operations, new Map([...places].map(([at, { id }]) => [id, at])));
}

interface Effect {
  readonly operation: BankOperation;
  readonly endedAt: number;
  /**
   * Orders the calls by when they took effect. It is twice the ledger's length after the call, minus 1 for a transfer,
   * so that a transfer comes before the reads that saw it.
   */
  readonly place: number;
}

/**
 * Looks for a call that began after another call had ended, and yet took effect first. Returns a description of the
 * pair, or null. `lengths` maps the id of each transfer to the length of the ledger after that transfer.
 */
function outOfOrder(operations: readonly BankOperation[], lengths: ReadonlyMap<number, number>): string | null {
  const effects = operations.flatMap((operation): Effect[] => {
    const { action, ending } = operation;
    const endedAt = ending.kind === 'answered' ? ending.at : Number.POSITIVE_INFINITY;
    if (action.kind === 'transfer') {
      const length = lengths.get(action.id);
      return length === undefined ? [] : [{ operation, endedAt, place: 2 * length - 1 }];
    }
    return ending.kind === 'answered' ? [{ operation, endedAt, place: 2 * ending.result.ledgerBytes }] : [];
  });
  const byEnd = effects.toSorted((left, right) => left.endedAt - right.endedAt);
  let ended = 0;
  let latest: Effect | undefined;
  for (const effect of effects.toSorted((left, right) => left.operation.startedAt - right.operation.startedAt)) {
    for (; byEnd[ended]!.endedAt < effect.operation.startedAt; ended += 1)
      if (latest === undefined || byEnd[ended]!.place > latest.place) latest = byEnd[ended];
    if (latest !== undefined && effect.place < latest.place)
      return `${describe(effect.operation)}\n  took effect before\n${describe(latest.operation)}`;
  }
  return null;
}
