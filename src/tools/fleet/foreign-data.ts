/** Tells whether a key-value store holds what somebody would miss. Synthetic entries never reach the store. */

import { decodeKeyPage, encodeKeysQuery } from '../../apps/kv/format.ts';
import { Client } from '../../node/client/client.ts';

/** Any run of `stress` writes such keys: a kind of value, and its prefix. Only a valid run removes them. */
const KEY_OF_STRESS = /^[a-z]+:stress-[0-9a-f]{16}:/;
const SHOWN_CHARACTERS = 60;

/** Resolves to words for such data, or to null if there is none. `tls`: the directory with the certificates. */
export async function foreignData(workers: readonly string[], tls: string | undefined): Promise<string | null> {
  await using client = await Client.connect({ workers, tls });
  for (let end: number | undefined; end !== 0; ) {
    const { start, keys } = decodeKeyPage(await client.read(encodeKeysQuery(end)));
    const foreign = keys.find((key) => !KEY_OF_STRESS.test(key));
    if (foreign !== undefined)
      return `somebody's data, such as the key ${JSON.stringify(Buffer.from(foreign, 'latin1').toString().slice(0, SHOWN_CHARACTERS))}`;
    end = start;
  }
  return null;
}
