/** Helpers that mount a handler under one prefix in real HTTP servers: `node:http`, Express and Hono. */
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import { createRequire } from 'node:module';
import type { AddressInfo } from 'node:net';
import type { TestContext } from 'node:test';
import { getRequestListener } from '@hono/node-server';
import { Hono } from 'hono';
import { compress } from 'hono/compress';
import { NAMED_LOGS } from '../../../src/apps/logs/module.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { type HandlerOptions, type HttpHandler, type NodeOptions, startNode } from '../../../src/index.ts';
import { reservePortBlock } from '../../../src/net/free-ports.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';

// These two packages have no type declarations.
const require = createRequire(import.meta.url);
export const express = require('express');
const compression = require('compression');

export const PREFIX = '/my/app';
type Make = (options: HandlerOptions) => HttpHandler;

export const SERVERS = {
  'node:http': (make: Make): RequestListener => make({ prefix: PREFIX }),
  Express: (make: Make): RequestListener =>
    express()
      .use(compression({ threshold: 0 }))
      .use(PREFIX, make({})),
  Hono: (make: Make): RequestListener =>
    getRequestListener(new Hono().use(compress({ threshold: 0 })).mount(PREFIX, make({}).fetch).fetch),
};

/** Starts a server for the duration of the test, and resolves with the URL of the prefix. */
export async function listen(context: TestContext, listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, '127.0.0.1');
  context.after(() => server.close().closeAllConnections());
  await once(server, 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}${PREFIX}`;
}

export const ask = (handler: HttpHandler, path: string, init?: RequestInit): Promise<Response> =>
  handler.fetch(new Request(`http://app.example${path}`, init));

export const freeAddress = async (): Promise<string> => `127.0.0.1:${await reservePortBlock()}`;

export const newNode = async (options: Partial<NodeOptions> = {}) =>
  await startNode({
    directory: temporaryDirectory(),
    address: await freeAddress(),
    machine: NAMED_LOGS,
    logger: silentLogger,
    ...options,
  });
