/**
 * Tests that popular libraries for Redis, unmodified, keep working when the leader is killed. The programs that use
 * them are in the folder `applications`.
 */

import assert from 'node:assert/strict';
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { freePorts } from '../../../../src/net/free-ports.ts';
import { until } from '../../../../src/tools/cluster/until.ts';
import { withCluster } from '../../../../test/harness/cluster.ts';
import { NEEDS_REDIS, option, portOf, roles, SOURCES, withEngine } from './servers.ts';

const STEPS = 20;
const OF_NODE = [
  'bullmq',
  'bull',
  'connect-redis',
  'rate-limiter-flexible',
  'redlock',
  'socket-io',
  'sentinel-clients',
];
/** The system's Python, which sees the packages of the distribution. */
const PYTHON = '/usr/bin/python3';
const HAS_CELERY = process.env.CI !== undefined || spawnSync(PYTHON, ['-c', 'import celery, redis']).status === 0;

test(
  'applications built on popular Redis libraries keep working when the leader is killed',
  NEEDS_REDIS,
  async (context) => {
    const sentinels = await freePorts(2);
    const flagsOf = (id: string) => [...option('sentinel', `127.0.0.1:${sentinels[id === 'w1' ? 0 : 1]}`)];
    await withCluster(withEngine({ scribes: 1, flagsOf }), async (cluster) => {
      const { leader, learner } = await roles(cluster);
      const steps = new Map([...OF_NODE, ...(HAS_CELERY ? ['celery'] : [])].map((name) => [name, 0]));
      const programs: ChildProcess[] = [];
      let complaints = '';
      const run = (program: string, ...flags: readonly string[]): void => {
        const env = { ...process.env, REDIS_URL: `redis://${learner.redis}/1`, PYTHONDONTWRITEBYTECODE: '1' };
        const child = spawn(program, flags, {
          cwd: join(SOURCES, 'applications'),
          env,
          stdio: ['ignore', 'pipe', 'pipe'],
        });
        createInterface(child.stdout).on('line', (name) => steps.has(name) && steps.set(name, steps.get(name)! + 1));
        child.stderr.on('data', (text) => (complaints += text));
        programs.push(child);
      };
      const goOn = async (): Promise<void> => {
        for (const name of steps.keys()) steps.set(name, 0);
        await until('all applications', () => {
          assert.ok(
            programs.every(({ exitCode }) => exitCode === null),
            'no application ends',
          );
          return Math.min(...steps.values()) >= STEPS ? true : undefined;
        }).catch((cause: Error) =>
          assert.fail(`${cause.message}; steps: ${[...steps].join(' ')}\n${complaints.slice(-4000)}`),
        );
      };
      try {
        // The leader's Sentinel port comes first, so that the kill also takes the Sentinel that clients have asked.
        const asked = leader.id === 'w1' ? sentinels : sentinels.toReversed();
        run(process.execPath, 'main.mjs', portOf(learner.redis), asked.join(','), ...OF_NODE);
        if (HAS_CELERY) {
          run(
            PYTHON,
            '-m',
            'celery',
            '-A',
            'tasks',
            'worker',
            '--pool',
            'solo',
            '--without-mingle',
            '--loglevel',
            'error',
          );
          run(PYTHON, 'tasks.py');
        } else context.diagnostic('Celery is not installed, and not tried');
        await goOn();
        complaints = '';
        await cluster.process(leader.id).killHard();
        await goOn();
        for (const line of new Set(complaints.match(/^[a-z-]+: .*/gm)))
          context.diagnostic(`one step failed in ${line}`);
      } finally {
        for (const program of programs) program.kill('SIGKILL');
      }
    });
  },
);
