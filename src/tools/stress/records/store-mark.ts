/** Tells the commands and queries of the key-value store from those of the named logs, where machine.ts runs both. */

/** No command or query of the named logs begins with this byte. */
export const STORE_MARK = 0xff;

export const withStoreMark = (bytes: Uint8Array): Uint8Array => Buffer.concat([Uint8Array.of(STORE_MARK), bytes]);
