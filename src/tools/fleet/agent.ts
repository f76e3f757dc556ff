/**
 * Runs checks and other requests ("questions") on a host of a fleet. They run there because the operator's machine may
 * be unable to reach the cluster's ports. `ask` starts the agent (agent-main.ts) over ssh, and parses its answer.
 *
 * The host may have another version of the agent, so you may add or remove questions, but must never change one.
 */

import { ScriptoriumError } from '../../base/errors.ts';
import type { Restored } from '../../ops/operator/archive/restore.ts';
import type { ClusterFile } from '../../ops/operator/files/cluster-file.ts';
import type { ScribeLocation } from '../../ops/operator/offline/new-scribes.ts';
import { type Host, outputOf, type ProgramOptions } from './host.ts';

/** A test listener on another host, and the greeting that it is expected to send. */
export interface Target {
  readonly host: string;
  readonly port: number;
  readonly greeting: string;
}

export interface Questions {
  /** Listens on the ports, prints `listening`, and sends `greeting` on every connection until it gets SIGTERM. */
  listen(question: { readonly ports: readonly number[]; readonly greeting: string }): Promise<null>;
  /** Connects to each target. Returns null for each that was reached, and the reason for each that was not. */
  reach(question: { readonly targets: readonly Target[] }): Promise<readonly (string | null)[]>;
  /** Returns the cluster file of the cluster that these scribes form. Returns null if none has formed within `waitMillis`. */
  cluster(question: { readonly peers: readonly string[]; readonly waitMillis: number }): Promise<ClusterFile | null>;
  /**
   * Waits until the cluster is healthy enough for one server to be stopped, and then returns null. After `waitMillis`,
   * returns a description of the problem that remains.
   */
  health(question: { readonly workers: readonly string[]; readonly waitMillis: number }): Promise<string | null>;
  /** Describes the user data that the cluster holds. Returns null if it holds none. */
  contents(question: { readonly workers: readonly string[] }): Promise<string | null>;
  /**
   * Returns why a new, empty cluster must not use the archive at `url`, or null if it may. If the archive holds the
   * history of earlier clusters, the operator must confirm each of them by its id. `confirmed` has those ids.
   */
  emptyStart(question: { readonly url: string; readonly confirmed: readonly string[] }): Promise<string | null>;
  /** Creates this host's scribe from an archive. Meanwhile, prints lines that begin with the word `progress`. */
  restore(question: {
    readonly url: string;
    readonly keyFile: string | undefined;
    readonly home: ScribeLocation;
    readonly hold: boolean;
  }): Promise<Restored>;
}

/** Runs one question on the host, and resolves to the agent's answer. */
export async function ask<Name extends keyof Questions>(
  host: Host,
  name: Name,
  question: Parameters<Questions[Name]>[0],
  options?: ProgramOptions,
): Promise<Awaited<ReturnType<Questions[Name]>>> {
  const program = ['package/node', 'package/dist/src/tools/fleet/agent-main.js', name, JSON.stringify(question)];
  const printed = outputOf(`run the check "${name}"`, await host.program(program, options));
  const answer = /^answer (.*)$/m.exec(printed)?.[1];
  if (answer === undefined) throw new ScriptoriumError('IO_ERROR', `the check "${name}" printed no answer`);
  return JSON.parse(answer);
}
