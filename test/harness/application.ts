/** Runs a user's program that serves HTTP as a child process, which ends with the test. */
import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import type { TestContext } from 'node:test';
import { environment } from '../../src/tools/cluster/server-process.ts';
import { until } from '../../src/tools/cluster/until.ts';

export class Application {
  /** Everything that the program has printed, and the bodies of the error responses that `answer` has received. */
  output = '';
  /** The number of requests that got no response or an error response. */
  failures = 0;
  readonly #spawn: () => ChildProcess;
  readonly #url: string;
  #child: ChildProcess | null = null;

  constructor(context: TestContext, cwd: string, port: number, [program, ...args]: readonly string[], env = {}) {
    this.#spawn = () => spawn(program!, args, { cwd, env: { ...environment(), ...env } });
    this.#url = `http://127.0.0.1:${port}`;
    context.after(() => this.end('SIGTERM'));
  }

  start(): this {
    this.#child = this.#spawn().on('close', () => {
      this.#child = null;
    });
    for (const stream of [this.#child.stdout, this.#child.stderr])
      stream?.on('data', (text) => {
        this.output += text;
      });
    return this;
  }

  async end(signal: NodeJS.Signals): Promise<void> {
    if (this.#child?.kill(signal)) await once(this.#child, 'close');
  }

  /** Repeats a request until the program listens, and returns the first response. */
  ask(method = 'GET'): Promise<Response> {
    return this.#until(async () => {
      const response = await fetch(this.#url, { method }).catch(() => undefined);
      if (!response?.ok) this.failures++;
      return response;
    });
  }

  /** Repeats a request until it succeeds, and returns the body of the response. */
  answer(method = 'GET'): Promise<string> {
    return this.#until(async () => {
      const response = await this.ask(method);
      if (response.ok) return await response.text();
      this.output += `${await response.text()}\n`;
      return undefined;
    });
  }

  #until<Result>(ask: () => Promise<Result | undefined>): Promise<Result> {
    return until(this.#url, () => (this.#child ? ask() : assert.fail('the program has ended'))).catch((error) =>
      assert.fail(`${error.message}\n${this.output}`),
    );
  }
}
