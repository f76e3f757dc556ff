/** The archive, as the named logs see it. A pack is cold once the log says that the scribes need not keep it. */

export interface ColdTier {
  /** For messages. */
  readonly url: string;
  /** The packs up to this id that are still needed are in the archive, and perhaps nowhere else. 0 if there are none. */
  readonly through: number;
  /** Checked bytes. Null if the archive has no such pack. */
  read(id: number, offset: number, length: number): Promise<Uint8Array | null>;
  /** Resolves when the log says that the packs up to `through` are cold. Rejects if the cluster has another archive by then. */
  evict(through: number): Promise<void>;
}
