/** An invalid state machine: it has `snapshot` but no `restore`. */
export default () => ({ apply: () => undefined, read: () => new Uint8Array(0), snapshot: () => [] });
