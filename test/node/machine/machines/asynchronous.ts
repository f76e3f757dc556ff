/** A state machine that nobody can run: its answers are promises. */
export default () => ({ apply: async () => new Uint8Array(0), read: () => new Uint8Array(0) });
