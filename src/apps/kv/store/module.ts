/** Name and file of the state machine module for the key-value store. */
export const KEY_VALUE_STORE = {
  name: 'key-value store',
  version: 1,
  module: new URL('machine.js', import.meta.url),
} as const;
