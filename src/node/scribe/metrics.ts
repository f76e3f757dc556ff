/** A scribe's event history, alarms and fsync durations, which `/metrics`, `status` and the dashboard show. */

import { Alarms } from '../../base/alarms/alarms.ts';
import type { Clock } from '../../base/clock.ts';
import { Durations } from '../../base/durations.ts';
import type { Logger } from '../../base/log.ts';
import { History } from '../../net/status/event-history.ts';

export class ScribeMetrics {
  readonly history: History;
  readonly alarms: Alarms;
  /** How long the disk takes to make a group commit durable. */
  readonly syncs = new Durations();

  constructor(clock: Pick<Clock, 'now' | 'wallMillis' | 'setTimer'>, log: Logger) {
    this.history = new History(clock);
    this.alarms = new Alarms(log, clock);
  }
}
