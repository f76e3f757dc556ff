/** The fingerprints of a bundle's handlers (../release/fingerprints.ts). They are never stored or sent to a peer. */

export interface HandlerFingerprints {
  readonly named: ReadonlyMap<string, string>;
  /** The fingerprint that all other handlers share, whose names the source does not show. Null if there are none. */
  readonly others: string | null;
}

export interface Fingerprints {
  readonly command: HandlerFingerprints;
  readonly query: HandlerFingerprints;
}

export type HandlerKind = keyof Fingerprints;

/** The fingerprints of a caller's own code, and of the code that the cluster runs. */
export interface Comparison {
  readonly own: Fingerprints;
  readonly running: Fingerprints;
}

/** Returns the fingerprint of a handler, or null if the bundle has no such handler. */
export const fingerprintOf = (all: Fingerprints, kind: HandlerKind, name: string): string | null =>
  all[kind].named.get(name) ?? all[kind].others;
