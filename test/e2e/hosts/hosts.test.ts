/**
 * The cluster of docs/guides/several-hosts.md, made by the commands of the
 * guide on hosts that are network namespaces. A program writes while hosts are cut off and move.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { missing } from '../../../src/tools/cluster/command.ts';
import { scratchDirectory } from '../../../src/tools/cluster/scratch.ts';
import { budget } from '../../harness/tier.ts';
import { isolate } from '../fleet/shell.ts';
import { Hosts } from './hosts.ts';
import { NAMINGS, type Naming, Network } from './network.ts';

const skip = (process.getuid?.() !== 0 && 'making network namespaces takes root') || missing('ip');
if (!skip) await isolate(import.meta.filename);

async function tryAll(hosts: Hosts): Promise<void> {
  const begin = (what: string): void => console.log(`  ${what}`);
  begin('the guide');
  await hosts.start();
  await hosts.check();

  begin('the host of scribe c is cut off');
  hosts.cutOff('c');
  await hosts.moreAnswers();
  hosts.heal('c');
  await hosts.untilAllAnswer();

  const leader = await hosts.leader();
  begin(`the host of the leader ${leader} is cut off`);
  hosts.cutOff(leader);
  await hosts.moreAnswers();
  assert.notEqual(await hosts.leader(), leader);
  hosts.heal(leader);
  await hosts.untilAllAnswer();

  begin('the host of scribe b gets another address');
  await hosts.move('b');
  await hosts.untilAllAnswer();
  hosts.cutOff('a');
  await hosts.moreAnswers(); // not without b
  hosts.heal('a');
  await hosts.untilAllAnswer();

  begin('all scribes get other addresses');
  await hosts.move('a', 'b', 'c');
  await hosts.moreAnswers();
  await hosts.tellWhereScribesAre();
  await hosts.untilAllAnswer();

  await hosts.stopProgram();
}

for (const naming of budget<readonly Naming[]>(['names'], NAMINGS))
  test(`the guide for several hosts works with ${naming}`, { skip }, async () => {
    const scratch = scratchDirectory();
    const network = new Network(naming);
    const hosts = new Hosts(network, scratch.path);
    try {
      await tryAll(hosts);
    } catch (error) {
      console.log(hosts.output());
      throw error;
    } finally {
      await hosts.end();
      network.remove();
      scratch.remove();
    }
  });
