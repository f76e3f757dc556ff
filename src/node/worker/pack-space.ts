/** Asks the scribes how many bytes of packs they can hold. */
import { ScribeSurvey } from '../../net/rpc/scribe-survey.ts';
import type { RunningWorker } from './running-worker.ts';

/** The function resolves with the lowest answer of the scribes that answer soon; infinite if none knows. */
export function packSpaceOf({ options, driver, signal }: RunningWorker): () => Promise<number> {
  const survey = new ScribeSurvey(options.access, []);
  signal.addEventListener('abort', () => survey.close(), { once: true });
  return async () => {
    const { id, configuration } = driver.core.configuration;
    survey.learn(id.index, configuration);
    await survey.ask();
    return Math.min(...survey.answers.map(({ status }) => status.packs.spaceBytes ?? Number.POSITIVE_INFINITY));
  };
}
