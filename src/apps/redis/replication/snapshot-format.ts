/** A snapshot of the Redis engine: a block with the abilities of the server that made it, then its state in the format RDB. */
import { checkCapabilities } from '../process/capabilities.ts';

export async function* snapshotOf(
  state: AsyncIterable<Uint8Array>,
  capabilities: string,
): AsyncGenerator<Uint8Array, void> {
  yield Buffer.from(capabilities);
  yield* state;
}

/** Throws CODE_MISSING if a server with these abilities may not understand the state. */
export async function* stateIn(
  snapshot: AsyncIterable<Uint8Array>,
  capabilities: string,
): AsyncGenerator<Uint8Array, void> {
  let isFirst = true;
  for await (const block of snapshot) {
    if (isFirst) checkCapabilities(capabilities, block, 'the snapshot');
    else yield block;
    isFirst = false;
  }
}
