/** A state machine whose commands can hang, or fill its heap or its buffers. */
import { defineMachine } from 'scriptorium/machine';

const MEBIBYTE = 1024 * 1024;

export default defineMachine({
  name: 'unruly',
  state: () => ({ count: 0, arrays: [] as number[][], buffers: [] as Uint8Array[] }),
  commands: (command) => ({
    tick: command((state) => ++state.count),
    hang: command((): void => {
      for (;;);
    }),
    growHeap: command((state) => state.arrays.push(new Array(MEBIBYTE / 8).fill(0.5))),
    growBuffers: command((state) => state.buffers.push(new Uint8Array(MEBIBYTE))),
  }),
  queries: (query) => ({ count: query((state) => state.count) }),
});
