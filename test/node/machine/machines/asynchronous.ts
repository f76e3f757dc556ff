/** An invalid state machine: `apply` returns a promise. */
export default () => ({ apply: async () => new Uint8Array(0), read: () => new Uint8Array(0) });
