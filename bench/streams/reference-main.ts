/**
 * Runs the reference server of Durable Streams as a child process, with its data in memory. The process sends its
 * address to the parent, and ends when the parent does.
 */
import { DurableStreamTestServer } from '@durable-streams/server';

const url = await new DurableStreamTestServer({ host: '127.0.0.1', port: 0 }).start();
process.send!(new URL(url).host);
process.on('disconnect', () => process.exit());
