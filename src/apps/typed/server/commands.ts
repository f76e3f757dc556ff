/**
 * A service that adds two things to a worker's status: which typed state machine is running, and how often each command
 * was called.
 */
import { formatCount } from '../../../base/format.ts';
import type { ServiceStatus } from '../../../net/status/services.ts';
import type { Service } from '../../../node/worker/service.ts';
import { type CallsReport, commandStats } from '../format/call-counts.ts';

/** The maximum number of commands to list. This many fit into a service's status, even with the longest names. */
const MAX_SHOWN = 50;

export function commandsService(): Service {
  let last: CallsReport | undefined;
  return {
    applied(report: CallsReport | undefined) {
      last = report;
    },
    status: () => last && statusOf(last),
  };
}

function statusOf(report: CallsReport): ServiceStatus {
  const { name, version } = report;
  const all = commandStats(report).sort((one, other) => other.calls - one.calls);
  const commands = all.slice(0, MAX_SHOWN);
  return {
    stats: { name, version, commands },
    lines: [],
    tiles: [{ label: 'State machine', value: name, note: `version ${version}`, health: 'good' }],
    tables: [
      {
        title: 'Calls since the code was loaded',
        head: ['command', 'calls', 'refused', 'failed'],
        rows: commands.map(({ name, calls, refused, failed }) => ({
          health: failed > 0 ? 'warning' : 'good',
          why: '',
          cells: [name, ...[calls, refused, failed].map(formatCount)],
        })),
      },
    ],
  };
}
