/**
 * `crowd-process.js ADDRESS CERTIFICATES SECONDS`: opens 20,000 connections to a port, evenly over that time, and keeps 200 slow ones
 * beside them. It is a process of its own, so that it does not delay who measures.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { Crowd } from './crowd.ts';

const SILENT = 20_000;
const SLOW = 200;
const STEPS = 100;

const [address = '', certificates = '', seconds = ''] = process.argv.slice(2);
const crowd = new Crowd(address, certificates === '' ? null : certificates);
const began = performance.now();
for (let step = 1; step <= STEPS; step += 1) {
  await crowd.fillSlow(SLOW);
  await crowd.addSilent(SILENT / STEPS);
  await pause(Math.max(0, began + (step * Number(seconds) * 1000) / STEPS - performance.now()));
}
crowd.leave();
