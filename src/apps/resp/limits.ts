/** Limits of the key-value store and its Redis front end. A client that exceeds a limit gets an error reply. */
import { MAX_ENTRY_BYTES, MAX_RESULT_BYTES } from '../../core/limits.ts';

export const MAX_KEY_BYTES = 64 * 1024;

export const MAX_VALUE_BYTES = MAX_ENTRY_BYTES;

/** Maximum size of a Redis reply in bytes. Reply and header (64 bytes) must fit into the result of a log entry. */
export const MAX_REPLY_BYTES = MAX_RESULT_BYTES - 64;

/** Maximum length of a glob pattern in bytes, because a match takes longer with a longer pattern. */
export const MAX_PATTERN_BYTES = 1024;

export const MAX_REQUEST_BYTES = MAX_ENTRY_BYTES + 64 * 1024;

/** What may be sent before AUTH. */
export const BEFORE_AUTH = { words: 10, bytes: 16 * 1024 } as const;
export const MAX_WORDS = 64 * 1024;

/** Maximum length in bytes of a request that is sent as a line of text, for example typed into telnet. */
export const MAX_INLINE_BYTES = 64 * 1024;

export const MAX_TRANSACTION_BYTES = MAX_ENTRY_BYTES;
