/** The counters and latency histograms of a typed state machine's commands and timers. */
import { Durations } from '../../../base/durations.ts';
import { histogram, type Metric } from '../../../net/status/histogram.ts';
import { counter, type MetricSample, type ServiceMetric } from '../../../net/status/services.ts';
import { OUTCOME, outcomeNameOf } from '../format/calls.ts';
import { FIRST_TIMER_SLOT, SLOTS_PER_NAME } from '../format/telemetry.ts';

/**
 * Only names that the machine defines become labels, so callers cannot add series. Deploys can, so the names are also
 * limited in number. The names beyond the limit share `OTHER_NAMES`.
 */
export const MAX_NAMES = 256;
const OTHER_NAMES = 'other commands';

/** The statistics of one command or timer. */
export class HandlerStats {
  /** One counter for each outcome of a call, and from FIRST_TIMER_SLOT on, one for each outcome of a timer. */
  readonly counts = new Float64Array(SLOTS_PER_NAME);
  readonly durations = new Durations();
}

export class CommandMetrics {
  droppedLines = 0;
  readonly #byName = new Map<string, HandlerStats>();

  of(name: string): HandlerStats {
    const label = this.#byName.has(name) || this.#byName.size < MAX_NAMES ? name : OTHER_NAMES;
    const stats = this.#byName.get(label) ?? new HandlerStats();
    this.#byName.set(label, stats);
    return stats;
  }

  counters(): readonly ServiceMetric[] {
    return [
      counter(
        'scriptorium_worker_commands_total',
        'Calls of a typed state machine that the worker answered as leader, by command and outcome.',
        this.#samples(0),
      ),
      counter(
        'scriptorium_worker_timer_runs_total',
        'Timers that fired while the worker led, by command and outcome.',
        this.#samples(FIRST_TIMER_SLOT),
      ),
      counter(
        'scriptorium_worker_dropped_log_lines_total',
        'Lines of `context.log` that were left out because they exceeded a limit.',
        this.droppedLines,
      ),
    ];
  }

  histograms(): readonly Metric[] {
    const series = [...this.#byName].flatMap(([command, { durations }]) =>
      durations.count === 0 ? [] : { labels: { command }, value: durations },
    );
    const help = 'Time from the queue of the leader to the result, by command.';
    return [histogram('scriptorium_worker_command_duration_seconds', help, series)];
  }

  /** A handler that has run also has a series for `failed`, so that Prometheus sees its first failure as an increase. */
  #samples(firstSlot: number): readonly MetricSample[] {
    return [...this.#byName].flatMap(([command, { counts }]) => {
      const own = Array.from(counts.subarray(firstSlot, firstSlot + FIRST_TIMER_SLOT));
      const hasRun = own.some((value, status) => value > 0 && status !== OUTCOME.unknown);
      return own.flatMap((value, status) =>
        value > 0 || (hasRun && status === OUTCOME.failed)
          ? { labels: { command, outcome: outcomeNameOf(status) }, value }
          : [],
      );
    });
  }
}
