/**
 * Changes the tuning settings of a running server, such as its batch size. This file has both the caller's and the
 * server's side. Settings come in three layers, and each layer takes precedence over the one before:
 *
 * 1. The settings that the server was started with.
 * 2. "Kept" settings, which an operator sets and which the server keeps until it stops.
 * 3. An override, which lasts for a limited time (its lease) unless it is renewed. So a tool that overrides settings
 *    and then crashes leaves no change behind.
 *
 * Neither kept settings nor overrides are written to disk.
 */
import type { Clock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import { integer, optionsCheck } from '../../base/options.ts';
import type { Settings } from '../../wire/client-protocol.ts';
import type { Access } from '../security.ts';
import type { SettingsStatus } from '../status/status.ts';
import { askOnce } from './status-queries.ts';

const MAX_LEASE_MILLIS = 30_000;

/** The range of values that a request can encode. The server checks the real limits of each setting. */
const SETTING = integer(1, 2 ** 32 - 1);
const checkSettings = optionsCheck<Settings>({
  maxBatchBytes: SETTING,
  maxBatchesInFlight: SETTING,
  maxBlockBytes: SETTING,
  blocksInFlight: SETTING,
});

function checkLease(millis: number): void {
  if (Number.isInteger(millis) && millis >= 1 && millis <= MAX_LEASE_MILLIS) return;
  throw new ScriptoriumError('BAD_OPTION', `an override must last from 1 to ${MAX_LEASE_MILLIS} ms, not ${millis}`);
}

/**
 * Overrides a server's settings for `leaseMillis`, replacing any earlier override. Empty `settings` end the override.
 * Resolves with all settings now in force. After BAD_OPTION or FORBIDDEN, nothing was changed. After CONNECTION_LOST,
 * the override may be in force until its lease expires.
 */
export async function overrideSettings(
  address: string,
  access: Access,
  settings: Settings,
  leaseMillis: number,
): Promise<Settings> {
  checkSettings(settings);
  checkLease(leaseMillis);
  return (await askOnce(address, access, { kind: 'override', leaseMillis, settings })) as Settings;
}

/**
 * Changes a server's settings until it stops. `settings` is merged into the kept settings of earlier calls. An empty
 * `settings` drops all kept settings instead. After BAD_OPTION or FORBIDDEN, nothing was changed. After
 * CONNECTION_LOST, the server's status shows whether the change was made.
 */
export async function keepSettings(address: string, access: Access, settings: Settings): Promise<void> {
  checkSettings(settings);
  await askOnce(address, access, { kind: 'keepSettings', settings });
}

export interface SettingsLeaseOptions {
  /** The settings that this kind of server has. */
  readonly names: readonly (keyof Settings)[];
  /**
   * Applies `override` on top of the settings that the server was started with, and returns all settings now in force.
   * Despite its name, `override` includes the kept settings. If this function throws, it must have changed nothing.
   */
  apply(override: Settings): Settings;
  readonly clock: Pick<Clock, 'now' | 'setTimer'>;
  readonly log: Logger;
}

/** Holds a server's kept settings and its override, and ends the override when the lease expires. */
export class SettingsLease {
  readonly #options: SettingsLeaseOptions;
  #kept: Settings = {};
  /** The settings that would be in force without the override. They include the kept settings. */
  #configured: Settings;
  #inForce: Settings;
  /** The current override, with the end of its lease; null if there is none. */
  #held: { readonly settings: Settings; readonly until: number; cancel(): void } | null = null;

  constructor(options: SettingsLeaseOptions) {
    this.#options = options;
    this.#configured = options.apply({});
    this.#inForce = this.#configured;
  }

  get status(): SettingsStatus {
    const held = this.#held;
    const lasting = { settings: this.#inForce, kept: this.#kept };
    if (held === null) return { ...lasting, override: null };
    const leftMillis = Math.max(0, Math.ceil(held.until - this.#options.clock.now()));
    return { ...lasting, override: { settings: held.settings, configured: this.#configured, leftMillis } };
  }

  /** Sets the override, and returns the settings in force. If this throws BAD_OPTION, an earlier override stays. */
  override(settings: Settings, leaseMillis: number): Settings {
    const { names, clock, log } = this.#options;
    checkLease(leaseMillis);
    if (Object.keys(settings).length === 0) return this.#end('the configured settings are in force again');
    this.#inForce = this.#apply(settings);
    const before = this.#held;
    before?.cancel();
    if (names.some((name) => before?.settings[name] !== settings[name]))
      log.info({ ...settings, leaseMillis }, 'an operator has overridden settings temporarily');
    const cancel = clock.setTimer(
      leaseMillis,
      () => void this.#end('the override of settings was not renewed, and has expired'),
    );
    this.#held = { settings, until: clock.now() + leaseMillis, cancel };
    return this.#inForce;
  }

  /** Adds to the kept settings, and returns the settings in force. If this throws BAD_OPTION, nothing has changed. */
  keep(settings: Settings): Settings {
    this.#apply(settings);
    this.#kept = Object.keys(settings).length === 0 ? {} : { ...this.#kept, ...settings };
    this.reconfigured();
    this.#options.log.info({ ...this.#configured }, 'an operator has changed settings until this server stops');
    return this.#inForce;
  }

  /** Call this when the server has changed its base settings (layer 1). Reapplies the other two layers on top. */
  reconfigured(): void {
    this.#configured = this.#apply({});
    this.#inForce = this.#apply(this.#held?.settings ?? {});
  }

  /** Cancels the lease's timer. Call this when the server stops, after its last request. */
  stop(): void {
    this.#held?.cancel();
    this.#held = null;
  }

  #apply(settings: Settings): Settings {
    const { names, apply } = this.#options;
    const foreign = (Object.keys(settings) as (keyof Settings)[]).find((name) => !names.includes(name));
    if (foreign === undefined) return apply({ ...this.#kept, ...settings });
    throw new ScriptoriumError('BAD_OPTION', `this server has no setting ${foreign}, only ${names.join(' and ')}`);
  }

  #end(why: string): Settings {
    if (this.#held === null) return this.#inForce;
    this.stop();
    this.#inForce = this.#apply({});
    this.#options.log.info({ ...this.#inForce }, why);
    return this.#inForce;
  }
}
