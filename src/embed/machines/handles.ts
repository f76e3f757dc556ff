/**
 * Makes `node.machines`, and passes the news from the node's thread to the shards. This runs in the application's
 * thread.
 */
import { wholeMachine } from '../../apps/typed/client/machine-client.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { labelOf } from '../../core/shards.ts';
import { sharded } from '../../node/client/sharded.ts';
import { Caller } from '../channel/caller.ts';
import { encodeError } from '../channel/errors.ts';
import type { HandleParts } from '../machine-handle.ts';
import { typedCodeOf } from '../machine-source.ts';
import type { ServedMachine, ShardNews } from './messages.ts';
import { EmbeddedShard } from './shard-handle.ts';

export class MachineHandles {
  /** The value of `node.machines`. */
  readonly byName: object;
  readonly callers: Caller[] = [];
  readonly #shards = new Map<string, readonly EmbeddedShard[]>();

  /** If `hasWorker` is false, the node is only a scribe, and refuses all calls. */
  constructor(machines: readonly ServedMachine[], hasWorker: boolean, node: Omit<HandleParts, 'thread'>) {
    const handles = machines.map((machine) => {
      const { name, source, commandMemories = [] } = machine;
      const typedCode = hasWorker ? typedCodeOf(source) : undefined;
      const shards = commandMemories.map((memory, position) => {
        const caller = new Caller(memory);
        this.callers.push(caller);
        const request = ((...call) => caller.ask(...call)) as HandleParts['thread']['request'];
        return new EmbeddedShard(labelOf(machine, position), { ...node, thread: { caller, request, typedCode } });
      });
      this.#shards.set(name, shards);
      return [name, wholeMachine(sharded(name, shards), shards, machine.routes)];
    });
    this.byName = Object.freeze(Object.fromEntries(handles));
    if (hasWorker) return;
    const why = 'this node is only a scribe; give it the role `worker`, or call the cluster through a `Client`';
    const error = encodeError(new ScriptoriumError('BAD_OPTION', why));
    for (const shard of this.shards) shard.receive({ kind: 'refused', error });
  }

  /** The shards of all machines. */
  get shards(): readonly EmbeddedShard[] {
    return [...this.#shards.values()].flat();
  }

  receive({ name, position, event }: ShardNews): void {
    this.#shards.get(name)?.[position]?.receive(event);
  }
}
