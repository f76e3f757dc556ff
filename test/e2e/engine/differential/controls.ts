/** For each guard and each refusal, a run that must find a difference when it is taken out, and none while it is in. Without
 * the guard `empty-node`, the server would end. */
import type { Guard } from '../../../../src/apps/redis/exactness/table.ts';
import type { RunOptions } from './run.ts';

type Control = Pick<RunOptions, 'only' | 'count' | 'pauseMillis'>;

export const CONTROLS: Readonly<Record<Exclude<Guard, 'empty-node'> | 'vadd' | 'xdelex', Control>> = {
  sort: { only: /^(?:SADD \$set \$m \$m|SORT)/, count: 3000 },
  consumers: { only: /^X(?:GROUP CREATE |READGROUP|CLAIM|AUTOCLAIM|ADD \$stream \$next)/, count: 600 },
  'field-expiry': { only: /^H/, count: 4000 },
  'idempotent-add': { only: /\$once/, count: 3000, pauseMillis: 2500 },
  trim: { only: /^X(?:ADD \$stream|TRIM)/, count: 4000 },
  vadd: { only: /^V|^INCRBYFLOAT/, count: 600 },
  xdelex: { only: /^X(?:GROUP CREATE |READGROUP GROUP \$group \$m _|DEL|ADD \$stream \$next)/, count: 12_000 },
};
