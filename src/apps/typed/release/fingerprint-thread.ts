/** The program of a short-lived thread that computes the fingerprints of the bundle in its `workerData`. */

import { parentPort, workerData } from 'node:worker_threads';
import { fingerprintsOf } from './fingerprints.ts';

parentPort?.postMessage(fingerprintsOf(workerData));
