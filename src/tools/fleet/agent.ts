/**
 * Asks questions on a host, because this machine may not reach the cluster's ports. The program in agent-main.ts answers,
 * and may be of another version: add questions, and change none.
 */
import { ScriptoriumError } from '../../base/errors.ts';
import type { Restored } from '../../ops/operator/archive/restore.ts';
import type { ScribeLocation } from '../../ops/operator/offline/new-scribes.ts';
import { type Host, outputOf, type ProgramOptions } from './host.ts';

export interface Target {
  readonly host: string;
  readonly port: number;
  readonly greeting: string;
}

export interface Questions {
  /** Listens, prints `listening`, and greets whoever connects until it is stopped. */
  listen(question: { readonly ports: readonly number[]; readonly greeting: string }): Promise<null>;
  /** For each target, why it is not reached, or null. */
  reach(question: { readonly targets: readonly Target[] }): Promise<readonly (string | null)[]>;
  /** Waits until the scribe at this address answers. Fails after half a minute. */
  answers(question: { readonly address: string }): Promise<null>;
  /** Waits until a server may be stopped. Returns null then, or what is still wrong after so long. */
  health(question: { readonly workers: readonly string[]; readonly waitMillis: number }): Promise<string | null>;
  /** Says what data of a user the cluster holds; null if none. */
  contents(question: { readonly workers: readonly string[] }): Promise<string | null>;
  /** Why a new cluster must not begin empty beside this archive; null if it may. */
  emptyStart(question: { readonly url: string; readonly confirmed: readonly string[] }): Promise<string | null>;
  /** Makes a first scribe from an archive, and prints lines that begin with `progress`. */
  restore(question: {
    readonly url: string;
    readonly keyFile: string | undefined;
    readonly home: ScribeLocation;
    readonly hold: boolean;
  }): Promise<Restored>;
}

export async function ask<Name extends keyof Questions>(
  host: Host,
  name: Name,
  question: Parameters<Questions[Name]>[0],
  options?: ProgramOptions,
): Promise<Awaited<ReturnType<Questions[Name]>>> {
  const program = ['package/node', 'package/dist/src/tools/fleet/agent-main.js', name, JSON.stringify(question)];
  const printed = outputOf(`run the check "${name}"`, await host.program(program, options));
  const answer = /^answer (.*)$/m.exec(printed)?.[1];
  if (answer === undefined) throw new ScriptoriumError('IO_ERROR', `the check "${name}" has given no answer`);
  return JSON.parse(answer);
}
