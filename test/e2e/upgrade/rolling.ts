import assert from 'node:assert/strict';
import { join } from 'node:path';
import { logsFigures } from '../../../src/apps/logs/server/status.ts';
import type { Cluster } from '../../../src/tools/cluster/cluster.ts';
import { type Finished, runCommand } from '../../../src/tools/cluster/command.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { PROTOCOL_MAX } from '../../../src/wire/protocols.ts';
import type { Caller, Load } from './loads.ts';

export interface Version {
  readonly name: string;
  readonly program: string;
}

export interface Stage {
  readonly cluster: Cluster;
  readonly load: Load;
  readonly previous: Version;
  readonly current: Version;
  /** A client of the current version. */
  readonly operator: Caller['client'];
  readonly hasPacks: boolean;
}

export class Rolling {
  readonly #stage: Stage;

  constructor(stage: Stage) {
    this.#stage = stage;
  }

  async run({ program }: Version, ...args: readonly string[]): Promise<Finished> {
    return await runCommand(process.execPath, program, ...args, '--cluster', this.#stage.cluster.clusterFile);
  }

  async restart(id: string, version: Version): Promise<void> {
    await this.#stage.cluster.process(id).stop();
    await this.start(id, version);
    await this.#stage.load.more();
    // The operator may have either version, so the one that the server does not run must understand it.
    const { previous, current } = this.#stage;
    const tool = version === current ? previous : current;
    await until(`status of ${tool.name} to end with 0 after ${id} was restarted`, async () =>
      (await this.run(tool, 'status')).code === 0 ? true : undefined,
    );
  }

  async start(id: string, { program }: Version): Promise<void> {
    const { cluster } = this.#stage;
    cluster.program = program;
    await (cluster.scribes.some((scribe) => scribe.id === id) ? cluster.startScribe(id) : cluster.startWorker(id));
  }

  /** Has this worker lead, write a snapshot that takes the place of the log, and write a pack if there are named logs. */
  async lead(id: string, version: Version, other: { readonly id: string; readonly version: Version }): Promise<void> {
    const { cluster, hasPacks } = this.#stage;
    while ((await cluster.leader()).id !== id) await this.restart(other.id, other.version);
    const packed = async () => logsFigures(await cluster.workerStatus(id))?.storage?.packBytes ?? 0;
    const before = await packed();
    if (hasPacks) await until('another pack', async () => (await packed()) > before || undefined);
    const { code, stderr } = await this.run(version, 'snapshot', 'take', '--compact');
    assert.equal(code, 0, stderr);
  }

  async setArchive(): Promise<void> {
    const { cluster, operator } = this.#stage;
    await operator.changeMembers({ kind: 'archive', archive: { url: join(cluster.directory, 'archive') } });
  }

  async archiveIsRefused(why: RegExp): Promise<void> {
    await assert.rejects(this.setArchive(), {
      code: /CHANGE_REFUSED|WRONG_PROTOCOL/,
      outcome: 'not-executed',
      message: why,
    });
  }

  /** With two workers, one of each version. Both lead in turn, and each starts from a snapshot of the other. */
  async bothLead(old: string, young: string): Promise<void> {
    const { previous, current } = this.#stage;
    await this.lead(old, previous, { id: young, version: current });
    await this.archiveIsRefused(new RegExp(`needs protocol ${PROTOCOL_MAX}`));
    await this.restart(young, current);
    await this.lead(young, current, { id: old, version: previous });
    await this.restart(old, previous);
    await this.archiveIsRefused(new RegExp(`worker ${old} speaks`));
    assert.match((await this.run(current, 'status')).stdout, /not all servers speak .* going back .* is possible/);
  }
}
