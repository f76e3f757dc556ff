/**
 * Validation rules for options that name servers and clusters. With these rules, a bad value fails when the options are
 * checked, and not later when it is sent to a server.
 */

import { integer, matching, type Rule, rule } from '../../base/options.ts';
import { ADDRESS_PATTERN, HEX_128, ID_PATTERN, SERVER_ADDRESS_PATTERN } from '../../wire/fields.ts';
import { LOG_READER } from '../links/permission.ts';

export const ADDRESS = matching('host:port', ADDRESS_PATTERN);
export const CLUSTER_ID = matching('a cluster id of 32 lower-case hex digits', HEX_128);
export const SHARD = integer(0, 2 ** 32 - 1);

export const ZONE = matching(`a name that matches ${ID_PATTERN.source}`, ID_PATTERN);

const addresses = ({ accepts }: Rule): Rule =>
  rule(
    'an array of at least one host:port',
    (value) => Array.isArray(value) && value.length > 0 && value.every(accepts),
  );

export const ADDRESSES = addresses(ADDRESS);
/**
 * Like `ADDRESSES`, but also accepts `host:port/worker`. A status reports a worker's address in that form if the worker
 * shares its port with a scribe.
 */
export const WORKER_ADDRESSES = addresses(matching('host:port', SERVER_ADDRESS_PATTERN));

export const WORKER_ID = rule(
  `a name that matches ${ID_PATTERN.source} and is not ${LOG_READER}`,
  (value) => typeof value === 'string' && ID_PATTERN.test(value) && value !== LOG_READER,
);
