/** `top`: shows in the terminal what the dashboard shows, and refreshes it each second. */
import { pause } from '../../../base/clock.ts';
import { ClusterWatch } from '../../../ops/operator/monitor/cluster-status.ts';
import { overviewOf } from '../../../ops/operator/monitor/overview.ts';
import { describeOverview } from '../../../ops/operator/monitor/overview-text.ts';
import { defineCommand } from '../../command.ts';
import { EXIT } from '../../exit-codes.ts';
import { toldToStop } from '../../lifetime.ts';
import { assertReached, clusterContacts, contactsIn } from '../../options/cluster-contacts.ts';
import { toggle } from '../../options/options.ts';
import { print } from '../../output.ts';
import { screenOf } from '../../top-screen.ts';

const REFRESH_MILLIS = 1000;
/** A server that hangs is shown as silent after this time. */
const ANSWER_MILLIS = 800;
const OPEN_SCREEN = '\u001b[?1049h\u001b[?25l';
const CLOSE_SCREEN = '\u001b[?25h\u001b[?1049l';
const START_OF_SCREEN = '\u001b[H';
const CLEAR_REST_OF_LINE = '\u001b[K';
const CLEAR_REST_OF_SCREEN = '\u001b[J';

const options = {
  ...clusterContacts,
  once: toggle({ description: 'Print the figures once, for scripts; also done where the output is no terminal.' }),
};

export const top = defineCommand({
  name: 'top',
  summary: 'watch a running cluster: leader, scribes, writes, and what happened',
  examples: ['--cluster data/cluster.json'],
  options,
  async run(settings) {
    const { contacts } = await contactsIn(settings);
    const { stdout } = process;
    const isScreen = stdout.isTTY && !settings.once;
    // A single look has no next one to correct it, so it waits as long as `status` does.
    const watch = new ClusterWatch(isScreen ? ANSWER_MILLIS : undefined);
    const draw = async (): Promise<string> => {
      const status = await watch.poll(contacts);
      assertReached(status);
      const { columns = 120, rows = 40 } = stdout;
      const size = isScreen ? { columns, rows: rows - 1 } : { columns: 500, rows: 500 };
      return screenOf(describeOverview(overviewOf(status)), { ...size, hasColours: stdout.isTTY });
    };
    if (!isScreen) {
      print(await draw());
      return EXIT.done;
    }
    let isStopped = false;
    const stopped = toldToStop().then(() => {
      isStopped = true;
    });
    stdout.write(OPEN_SCREEN);
    try {
      while (!isStopped) {
        const text = await draw().catch((error: unknown) => String(error));
        const lines = text.split('\n').map((line) => `${line}${CLEAR_REST_OF_LINE}\n`);
        stdout.write(`${START_OF_SCREEN}${lines.join('')}${CLEAR_REST_OF_SCREEN}`);
        await Promise.race([stopped, pause(REFRESH_MILLIS)]);
      }
    } finally {
      stdout.write(CLOSE_SCREEN);
    }
    return EXIT.done;
  },
});
