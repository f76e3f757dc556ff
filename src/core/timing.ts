/** Timing options of scribes and workers. The defaults suit one data centre and were measured on loopback. */

import { ScriptoriumError } from '../base/errors.ts';
import type { ScribeOptions, WorkerOptions } from './effects.ts';
import { MAX_LEADER_TIMEOUT_MILLIS } from './limits.ts';
import { FIRST_TERM, type Term } from './types.ts';

const MEBIBYTE = 1024 * 1024;

/** The allowed range of a setting in milliseconds. Both bounds are included. */
interface Bounds {
  readonly min: number;
  readonly max: number;
}

/**
 * Default for how long a silent leader still counts as live. A crashed leader is noticed sooner, because the crash
 * closes its links (R9).
 */
export const ELECTION_TIMEOUT_MILLIS = 300;
export const ELECTION_TIMEOUT_BOUNDS: Bounds = { min: 100, max: MAX_LEADER_TIMEOUT_MILLIS };
export const HEARTBEAT_BOUNDS: Bounds = { min: 10, max: MAX_LEADER_TIMEOUT_MILLIS / 3 };
/**
 * An election timeout is 5 heartbeat intervals by default. It must be at least 3 intervals, so that one heartbeat can
 * be lost and the next can be late without causing an election.
 */
const HEARTBEATS = 5;
const MIN_HEARTBEATS = 3;
/**
 * The interval between the heartbeats of an idle shard. A longer interval would save little, because a link that has
 * been silent for half a second may begin to send pings.
 */
const IDLE_HEARTBEAT_MILLIS = 480;

/**
 * The longest lease that any scribe can grant. A restarted scribe waits this long before it votes, so that any lease
 * that it granted before the restart has expired (R10).
 */
export const MAX_LEASE_MILLIS = 300;
/** The shortest lease that can be configured. A shorter lease could expire before the next heartbeat renews it. */
export const MIN_LEASE_MILLIS = 100;
/** A lease must last at least this many heartbeat intervals, so that a late heartbeat can still renew it. */
const LEASE_IN_HEARTBEATS = 1.5;

export interface ScribeTiming {
  readonly electionTimeoutMillis?: number | undefined;
  readonly maxLeaseMillis?: number | undefined;
}

export interface WorkerTiming {
  readonly heartbeatMillis?: number | undefined;
  readonly electionTimeoutMillis?: number | undefined;
  readonly leaseMillis?: number | undefined;
}

/**
 * Checks a scribe's timing options, and fills in the defaults.
 * @param term - The term on the scribe's disk. A starting scribe must assume that it granted a lease just before it
 * stopped (R10), unless this is still FIRST_TERM. That term has no leader to which a lease could have been granted.
 */
export function scribeTiming(settings: ScribeTiming, term: Term): ScribeOptions {
  return {
    electionTimeoutMinMillis: electionTimeout(settings.electionTimeoutMillis),
    maxLeaseMillis: lease('maxLeaseMillis', settings.maxLeaseMillis),
    presumedLeaseMillis: term > FIRST_TERM ? MAX_LEASE_MILLIS : 0,
  };
}

/** Checks a worker's timing options. Throws BAD_OPTION if an option is out of bounds or conflicts with another. */
export function workerTiming(settings: WorkerTiming): WorkerOptions {
  const electionTimeoutMinMillis = electionTimeout(settings.electionTimeoutMillis);
  const typical = Math.floor(electionTimeoutMinMillis / HEARTBEATS);
  const heartbeatMillis = inBounds('heartbeatMillis', settings.heartbeatMillis ?? typical, HEARTBEAT_BOUNDS);
  if (heartbeatMillis * MIN_HEARTBEATS > electionTimeoutMinMillis) {
    const rule = `heartbeatMillis must be at most a third of electionTimeoutMillis (${electionTimeoutMinMillis})`;
    throw bad(rule, heartbeatMillis);
  }
  const leaseMillis = lease('leaseMillis', settings.leaseMillis);
  if (leaseMillis > 0 && leaseMillis < LEASE_IN_HEARTBEATS * heartbeatMillis) {
    // Name the option from which the interval came, which is the one that the user has set.
    const longestInterval = Math.floor(leaseMillis / LEASE_IN_HEARTBEATS);
    const [name, given, most] =
      settings.heartbeatMillis === undefined
        ? ['electionTimeoutMillis', electionTimeoutMinMillis, longestInterval * HEARTBEATS]
        : ['heartbeatMillis', heartbeatMillis, longestInterval];
    const least = Math.ceil(LEASE_IN_HEARTBEATS * heartbeatMillis);
    const other = least <= MAX_LEASE_MILLIS ? least : `0, since no lease may exceed ${MAX_LEASE_MILLIS} ms`;
    const problem = `leaseMillis is ${leaseMillis}, but with ${name} ${given} a lease must last at least ${least} ms`;
    throw new ScriptoriumError('BAD_OPTION', `${problem}; lower ${name} to ${most}, or set leaseMillis to ${other}`);
  }
  const electionTimeoutMaxMillis = 2 * electionTimeoutMinMillis;
  const hearingMillis = Math.floor(electionTimeoutMinMillis / 2);
  return {
    ...BOUNDS,
    heartbeatMillis,
    electionTimeoutMinMillis,
    electionTimeoutMaxMillis,
    hearingMillis,
    leaseMillis,
  };
}

/**
 * Like `workerTiming`, for a shard of a named machine. A node may have many such shards, so their heartbeats slow down
 * while they are idle, unless the user has chosen an interval.
 */
export function shardTiming(settings: WorkerTiming): WorkerOptions {
  const options = workerTiming(settings);
  return settings.heartbeatMillis === undefined ? { ...options, idleHeartbeatMillis: IDLE_HEARTBEAT_MILLIS } : options;
}

const electionTimeout = (millis = ELECTION_TIMEOUT_MILLIS): number =>
  inBounds('electionTimeoutMillis', millis, ELECTION_TIMEOUT_BOUNDS);

const isWithin = (millis: number, { min, max }: Bounds): boolean =>
  Number.isInteger(millis) && millis >= min && millis <= max;

function inBounds(name: string, millis: number, bounds: Bounds): number {
  if (isWithin(millis, bounds)) return millis;
  throw bad(`${name} must be a whole number from ${bounds.min} to ${bounds.max}`, millis);
}

function lease(name: string, millis = 0): number {
  if (millis === 0 || isWithin(millis, { min: MIN_LEASE_MILLIS, max: MAX_LEASE_MILLIS })) return millis;
  throw bad(`${name} must be 0, or a whole number from ${MIN_LEASE_MILLIS} to ${MAX_LEASE_MILLIS}`, millis);
}

const bad = (rule: string, given: number): ScriptoriumError =>
  new ScriptoriumError('BAD_OPTION', `${rule}; it was given as ${given}`);

/** A learner that has asked for a read index gets each batch at once for at least this long. */
export const URGENT_MILLIS = 1000;

/** Settings that users cannot change. */
const BOUNDS = {
  clockDrift: 0.05,
  termSpread: 65_536,
  windowBytes: 32 * MEBIBYTE,
  maxInflightMessages: 256,
  maxInflightBytes: 8 * MEBIBYTE,
  firstInflightBytes: MEBIBYTE,
  maxAppendBytes: MEBIBYTE,
  gatherMillis: 20,
  maxFedLearners: 3,
  quietLogBytes: MEBIBYTE / 4,
  maxUnappliedBytes: 64 * MEBIBYTE,
};

/** How long a scribe must be dead before a spare replaces it. The default is longer than a server takes to reboot. */
export const REPLACE_AFTER_MILLIS = { min: 5000, default: 10 * 60_000 };
