/**
 * For code in the process of a worker: ports that keep to the worker's security and limits.
 * @packageDocumentation
 */

// Ports
export { followFiles, timesOf } from './base/follow-files.ts';
export { addressOf, isLoopback } from './net/address.ts';
export { descriptorBudget } from './net/descriptor-budget.ts';
export { allClosed } from './net/lingering-close.ts';
export { openPort, type Port } from './net/port.ts';
export { LOOPBACK_ONLY, type Security } from './net/security.ts';
