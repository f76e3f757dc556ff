/** Usage: `hosts-main.js [DELAY_MILLIS]`, as root. Keeps three fresh hosts up, to try `fleet` on them by hand. */
import { Hosts } from './hosts.ts';
import { isolate } from './shell.ts';

await isolate(import.meta.filename);
const hosts = await Hosts.start({ delayMillis: Number(process.argv[2] ?? 0) });
console.log(`vm1, vm2 and vm3 are up until \`kill ${process.pid}\`. Commands reach them like this:
nsenter --net=/proc/${process.pid}/ns/net ssh -F ${hosts.sshConfig} vm1`);
await new Promise((resolve) => process.on('SIGINT', resolve).on('SIGTERM', resolve));
await hosts.end();
