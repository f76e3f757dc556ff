import Queue from 'bull';
import { outcomes } from './outcomes.mjs';

export default async function start({ host, port }) {
  const transcoded = outcomes();
  const settings = { lockDuration: 2000, stalledInterval: 1000 };
  const queue = new Queue('video transcoding', `redis://${host}:${port}`, { settings });
  queue.on('error', () => {});
  queue.process((job, done) => {
    job.progress(42).catch(() => {});
    transcoded.add(job.data.video);
    done();
  });
  return {
    async step(number) {
      await queue.add({ video: `video${number}.mov` });
      await transcoded.wait(`video${number}.mov`);
    },
  };
}
