/** The reference server of Durable Streams, with its data in memory. Tells its parent its address, and ends with it. */
import { DurableStreamTestServer } from '@durable-streams/server';

const url = await new DurableStreamTestServer({ host: '127.0.0.1', port: 0 }).start();
process.send!(new URL(url).host);
process.on('disconnect', () => process.exit());
