/**
 * Checks whether a cluster's key-value store holds user data, before a command-line tool does something that could
 * destroy that data. Keys that `scriptorium stress` left behind do not count as user data.
 */

import { decodeKeyPage, encodeKeysQuery } from '../../apps/kv/format.ts';
import { Client } from '../../node/client/client.ts';

/** Matches the keys of `stress`, which begin with `<kind>:stress-<run id>:`. A failed run leaves its keys behind. */
const KEY_OF_STRESS = /^[a-z]+:stress-[0-9a-f]{16}:/;
const SHOWN_CHARACTERS = 60;

/**
 * Looks for a key that belongs to the user. Resolves with a phrase that names the key, for use in an error message, or
 * with null if there is no such key. `tls` is the directory with the certificates.
 */
export async function foreignData(workers: readonly string[], tls: string | undefined): Promise<string | null> {
  await using client = await Client.connect({ workers, tls });
  for (let end: number | undefined; end !== 0; ) {
    const { start, keys } = decodeKeyPage(await client.read(encodeKeysQuery(end)));
    const foreign = keys.find((key) => !KEY_OF_STRESS.test(key));
    if (foreign !== undefined)
      return `user data, such as the key ${JSON.stringify(Buffer.from(foreign, 'latin1').toString().slice(0, SHOWN_CHARACTERS))}`;
    end = start;
  }
  return null;
}
