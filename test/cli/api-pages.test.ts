/** Compiles the examples in docstrings, which the API reference shows, against the types of the installed package. */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import * as main from '../../src/index.ts';
import * as service from '../../src/service.ts';
import { ROOT } from '../harness/root.ts';
import { compile } from './document-programs.ts';

const namesOnlyIn = (entry: object): string[] => Object.keys(entry).filter((name) => !(name in main));

/** The imports and variables that the examples in docstrings use without declaring them. */
const GIVEN = `
import { Client, type ClusterFile, committedCommands, isScriptoriumError } from 'scriptorium';
import { type AdminServer, readClusterFile, ScriptoriumError, serveAdmin, type WorkerNode } from 'scriptorium';
import { deleteMachine, listMachines, setMachineQuota, shardOf } from 'scriptorium';
import { planRollback, rollBack, serveStreams, startWorker, type StreamsPort } from 'scriptorium';
import { CallWindow, DurableLog, inspectDirectory, planRepair, repairDirectory } from 'scriptorium/journal';
import { type ConsumerGroup, type Message, type NamedLog, NamedLogs, parseDeadLetter } from 'scriptorium/logs';
import { ${namesOnlyIn(service)}, type Engine, type ServiceFactory } from 'scriptorium/service';
declare const socket: import('node:net').Socket, engine: Engine;
declare const client: Client, worker: WorkerNode, cluster: ClusterFile, admin: AdminServer;
declare const node: import('scriptorium').EmbeddedNode, server: import('node:http').Server;
declare const streams: StreamsPort, group: ConsumerGroup, message: Message;
declare const reply: { code(status: number): { header(name: string, value: number): unknown } };
declare const records: AsyncIterable<Uint8Array>, key: string, value: number;
declare const state: { map: Map<string, number>; index: number };
declare const log: DurableLog, logs: NamedLogs, orders: NamedLog, signal: AbortSignal, error: unknown;
`;

/** The same for the examples of typed state machines, in which `cluster` is a test cluster. */
const GIVEN_TYPED = `
import assert from 'node:assert/strict';
import { after } from 'node:test';
import { buildMachine, Client, committedCommands, type EmbeddedNode, ReplicatedLog, startNode } from 'scriptorium';
import { callsIn, defineMachine, deliveriesOf, isRefusal, machineClient, readState, Refusal } from 'scriptorium/machine';
import { checkMachine, type TestCluster, testCluster, testMachine, testMachines } from 'scriptorium/testing';
import { z } from 'zod';
import seats, { default as machine, default as version2 } from './seats.js';
declare const client: Client, node: EmbeddedNode<typeof seats>, exportOrders: (options: object) => Promise<void>;
declare const registry: import('scriptorium').MetricsRegistry, isOperator: () => boolean;
declare const startNewConsumer: () => void, log: ReplicatedLog;
declare const cluster: TestCluster<typeof seats>, state: { seats: Map<string, object> }, seat: string, error: unknown;
`;

/** Returns one program with the examples of either the typed API or the rest of src/, each in a function. */
function docstringExamples(ofTyped: boolean): string {
  const files = readdirSync(join(ROOT, 'src'), { recursive: true, encoding: 'utf8' }).filter(
    (it) => it.endsWith('.ts') && /^(apps\/(typed|testing)|embed)\b/.test(it) === ofTyped,
  );
  const examples = files
    .flatMap((file) => [...readFileSync(join(ROOT, 'src', file), 'utf8').matchAll(/\* @example(.*?)\*(?: @|\/)/gs)])
    .map(([, code]) => `async () => {${code!.replace(/^ *\*/gm, '').replace('export default', 'return')}};`);
  assert.ok(examples.length > 0);
  return examples.join('\n');
}

test('the examples in docstrings compile', { timeout: 120_000 }, async () => {
  const programs = {
    'seats.ts': readFileSync(join(ROOT, 'examples/seats/seats.ts'), 'utf8'),
    'examples.ts': GIVEN + docstringExamples(false),
    'typed-examples.ts': GIVEN_TYPED + docstringExamples(true),
  };
  await compile(programs, { skipLibCheck: false });
});
