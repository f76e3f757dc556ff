import { Queue, QueueEvents, Worker } from 'bullmq';
import { outcomes } from './outcomes.mjs';

export default async function start({ host, port }) {
  const options = { connection: { host, port } };
  const painted = outcomes();
  const queue = new Queue('Paint', options);
  // A job whose delivery is lost with the leader is given out again when its lock has ended.
  const worker = new Worker('Paint', async (job) => job.data.color, {
    ...options,
    lockDuration: 2000,
    stalledInterval: 1000,
  });
  const events = new QueueEvents('Paint', { ...options, lastEventId: '0' });
  events.on('completed', ({ returnvalue }) => painted.add(returnvalue));
  for (const part of [queue, worker, events]) part.on('error', () => {});
  return {
    async step(number) {
      await queue.add('cars', { color: `blue ${number}` });
      await painted.wait(`blue ${number}`);
    },
  };
}
