/** Tells whether a key-value store holds what somebody would miss. Filler entries never reach the store. */

import { DATABASES } from '../../apps/kv/store/databases.ts';
import { decodeAnswer, encodeQuery } from '../../apps/kv/store/entry-codec.ts';
import { type Reply, replyParser } from '../../apps/resp/reply-parser.ts';
import { Client } from '../../node/client/client.ts';

/** Any run of `stress` writes such keys: a kind of value, and its prefix. Only a valid run removes them. */
const KEY_OF_STRESS = /^[a-z]+:stress-[0-9a-f]{16}:/;
const SHOWN_CHARACTERS = 60;

async function scan(client: Client, database: number, cursor: string): Promise<readonly [string, readonly string[]]> {
  const words = ['SCAN', cursor, 'COUNT', '1000'].map((word) => Buffer.from(word));
  const { replies } = decodeAnswer(await client.read(encodeQuery(0, [words], database)));
  const found: Reply[] = [];
  const take = (reply: Reply): void => void found.push(reply);
  replyParser(take, take)(Buffer.from(replies));
  if (!Array.isArray(found[0])) throw new Error(`the store does not list its keys: ${String(found[0])}`);
  return found[0] as [string, string[]];
}

/** Resolves to words for such data, or to null if there is none. `tls`: the directory with the certificates. */
export async function foreignData(workers: readonly string[], tls: string | undefined): Promise<string | null> {
  await using client = await Client.connect({ workers, tls });
  for (let database = 0; database < DATABASES; database += 1) {
    let cursor = '0';
    do {
      const [next, keys] = await scan(client, database, cursor);
      const foreign = keys.find((key) => !KEY_OF_STRESS.test(key));
      if (foreign !== undefined)
        return `somebody's data, such as the key ${JSON.stringify(foreign.slice(0, SHOWN_CHARACTERS))}`;
      cursor = next;
    } while (cursor !== '0');
  }
  return null;
}
