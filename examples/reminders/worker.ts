/** A worker with a service of its own: `node dist/examples/reminders/worker.js CLUSTER_FILE PORT URL`. */
import { startWorker } from 'scriptorium';
import { reminderService } from './service.ts';

const [clusterFile = '', port, url = ''] = process.argv.slice(2);
const worker = await startWorker(clusterFile, {
  port: Number(port),
  machine: { module: new URL('./machine.js', import.meta.url) },
  services: { reminders: reminderService(url) },
});
console.log(worker.address);
