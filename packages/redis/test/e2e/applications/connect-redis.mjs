import assert from 'node:assert/strict';
import { once } from 'node:events';
import { RedisStore } from 'connect-redis';
import express from 'express';
import session from 'express-session';
import { createClient } from 'redis';

export default async function start({ host, port }) {
  const client = await createClient({ url: `redis://${host}:${port}` })
    .on('error', () => {})
    .connect();
  const store = new RedisStore({ client, prefix: 'myapp:' });
  const app = express().use(session({ store, resave: false, saveUninitialized: false, secret: 'for a test' }));
  app.get('/', (request, response, next) => {
    request.session.views = (request.session.views ?? 0) + 1;
    request.session.save((error) => (error ? next(error) : response.json(request.session.views)));
  });
  app.use((_error, _request, response, _next) => response.sendStatus(503));
  const server = app.listen(0, '127.0.0.1');
  await once(server, 'listening');
  let cookie = '';
  let views = 0;
  return {
    async step() {
      const response = await fetch(`http://127.0.0.1:${server.address().port}/`, { headers: { cookie } });
      if (!response.ok) throw new Error('the session store failed');
      cookie = response.headers.get('set-cookie')?.split(';')[0] ?? cookie;
      const counted = await response.json();
      assert.ok(counted > views, `the session has ${counted} views, after ${views}`);
      views = counted;
    },
  };
}
