# an operator can read and trim named logs, retry dead letters, and give out tokens
# Needs: curl
node --input-type=module -e "import { DurableLog } from 'scriptorium/journal';
  await (await DurableLog.open({ directory: 'data/stock', create: true })).close();"
block operating/corrupt-data 'data/stock'
rm -r data/stock

export PEERS=a:7101
start a block operating/peers '--address'
healthy

prints '^14$' block reference/cli 'log append' '/log follow/d'
watch_for '"index": *1000' block reference/cli 'log append' '/log follow/!d'
for name in events orders order-17; do seq 1000 | ask log append $name; done
prints events block operating/full-disk 'log list'
block operating/full-disk 'log trim'
block reference/alarms 'log trim'
prints '^1000$' block guides/named-logs 'log read'
watch_for '^1000$' block reference/errors 'log follow'

node --input-type=module <<'END'
import { readFileSync } from 'node:fs';
import { Client } from 'scriptorium';
import { NamedLogs } from 'scriptorium/logs';

const client = await Client.connect({ workers: ['a:7101'], secret: readFileSync('secret') });
const signups = new NamedLogs(client).log('signups');
await signups.appendBatch(['nobody', 'ann'].map((to) => Buffer.from(to)));
for await (const message of signups.group('mail', { maxDeliveries: 1, deadLetter: 'failed-mail' }).consume()) {
  if (message.index === 2) break;
  await message.release();
}
await client.close();
END
eventually prints nobody ask log dead-letters signups mail
prints nobody block guides/consumer-groups 'dead-letters'

export TOKEN=$(on b block reference/http-port 'token add')
SCRIPTORIUM_NODE_HTTP_TOKENS=tokens.json start b block reference/http-port '--http'
eventually on b block reference/http-port 'curl' 's/$/ --fail/'
prints shop on b block reference/http-port 'token list'
