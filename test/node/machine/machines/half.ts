/** A state machine that nobody can run: its snapshots cannot be restored. */
export default () => ({ apply: () => undefined, read: () => new Uint8Array(0), snapshot: () => [] });
