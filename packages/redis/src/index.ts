/** What `scriptorium node --engine scriptorium-redis` loads. Start reading at engine.ts. */
import type { EnginePackage } from 'scriptorium/service';
import { RedisEngine } from './engine.ts';

const redis: EnginePackage = {
  addressOptions: ['listen', 'sentinel'],
  open: (setup) => RedisEngine.open(setup),
};

export default redis;
