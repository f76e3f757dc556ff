/**
 * Serves the logs of a named machine on a worker's HTTP port (`--http-machine`). The process may run only some of the
 * machine's shards, so the port calls the shards' leaders through a `Client`. The port opens before the machine need
 * exist, and answers 503 until one of the machine's shards has been ready in this process.
 */
import { NAMED_LOGS } from '../../../apps/logs/module.ts';
import type { Exchange, Handler } from '../../../apps/streams/http/exchange.ts';
import { HttpPort, type HttpPortOptions } from '../../../apps/streams/http/port.ts';
import { respondWithError, StreamsHandler, type StreamsServer } from '../../../apps/streams/server.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { typedCodeOf } from '../../../embed/machine-source.ts';
import type { ServedMachine } from '../../../embed/machines/messages.ts';
import type { ServedMachines } from '../../../embed/machines/served-machines.ts';
import { Client } from '../../../node/client/client.ts';
import type { WorkerNode } from '../../../node/worker/node.ts';
import { orStop } from '../../lifetime.ts';
import { badOption } from '../../options/options.ts';

/** Throws BAD_OPTION unless the machine `name` is served, and the name of each of its logs tells that log's shard. */
export function checkHttpMachine(name: string, served: readonly ServedMachine[]): void {
  const machine = served.find((one) => one.name === name);
  if (machine === undefined) throw badOption(`--http-machine ${name} requires --serve ${name}=MODULE`);
  const { source, shards } = machine;
  const isLogs = source.name === NAMED_LOGS.name && source.version === NAMED_LOGS.version;
  if (!isLogs && (typedCodeOf(source) === undefined || shards > 1))
    throw badOption(`--http-machine: ${name} must run scriptorium/logs, or be a typed machine with one shard`);
}

class MachineStreams implements Handler {
  readonly #name: string;
  readonly #client: Client;
  readonly #machines: ServedMachines;
  #handler: StreamsHandler | null = null;
  /** Requests share one search for the machine, so that they keep their order. */
  #finding: Promise<StreamsHandler> | null = null;
  #isClosed = false;

  constructor(name: string, client: Client, machines: ServedMachines) {
    this.#name = name;
    this.#client = client;
    this.#machines = machines;
  }

  handle(exchange: Exchange): Promise<void> {
    if (this.#handler !== null) return this.#handler.handle(exchange);
    this.#finding ??= this.#find().finally(() => (this.#finding = null));
    return this.#finding.then(
      (handler) => (exchange.isAborted ? undefined : handler.handle(exchange)),
      (error: unknown) => respondWithError(exchange, error),
    );
  }

  close(): void {
    this.#isClosed = true;
    this.#handler?.close();
  }

  async #find(): Promise<StreamsHandler> {
    // A ready shard proves that the cluster runs this process's machine under the name. Another state machine would
    // misread the port's operations as its own commands.
    const own = this.#machines.states.filter(({ label }) => label.split('/')[0] === this.#name);
    if (own.every(({ notReady }) => notReady !== null)) throw this.#unavailable(`${own[0]?.notReady}`);
    const machine = await this.#client.machine(this.#name).catch((error: Error) => {
      throw this.#unavailable(error.message);
    });
    if (this.#isClosed) throw this.#unavailable('the worker is stopping');
    this.#handler = new StreamsHandler(machine);
    return this.#handler;
  }

  #unavailable(why: string): ScriptoriumError {
    const message = `the machine ${this.#name} is not ready here: ${why}; try again, or try another worker`;
    return new ScriptoriumError('NO_LEADER', message, { outcome: 'not-executed' });
  }
}

/** Opens the HTTP port for the machine `name`. `worker` is this process's worker of shard 0. */
export async function openMachinePort(
  options: HttpPortOptions,
  name: string,
  worker: WorkerNode,
  machines: ServedMachines,
): Promise<StreamsServer> {
  const { clusterId } = worker.status();
  const client = await Client.connect({ workers: [worker.address], clusterId, tls: worker.security });
  const port = await orStop(HttpPort.open(options, new MachineStreams(name, client, machines)), () => client.close());
  return {
    address: port.address,
    status: () => port.status(),
    metrics: () => port.metrics(),
    close: () => port.close().finally(() => client.close()),
  };
}
