/** A worker with a service of its own: `node dist/examples/reminders/worker.js PEERS PORT URL`. */
import { startWorker } from 'scriptorium';
import { reminderService } from './service.ts';

const [peers = '', port, url = ''] = process.argv.slice(2);
const worker = await startWorker(
  { peers: peers.split(',') },
  {
    port: Number(port),
    machine: { module: new URL('./machine.js', import.meta.url) },
    services: { reminders: reminderService(url) },
  },
);
console.log(worker.address);
