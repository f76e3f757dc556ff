/**
 * For code in the process of a worker: ports that keep to the worker's security and limits, and the loading of state machines.
 * @packageDocumentation
 */

// The worker, and others

export { workerStatus } from './net/rpc/status-queries.ts';
export type { LogService } from './node/client/log-service.ts';
export type { BareWorker } from './node/worker/node.ts';

// Security

export { followFiles, timesOf } from './base/follow-files.ts';
export { checkHost } from './net/listen.ts';
export { type Access, LOOPBACK_ONLY, type Security } from './net/security.ts';
export type { CertifiedName, CertifiedRole } from './net/tls/certified-name.ts';
export type { CertificateFiles, Chain, Credentials } from './net/tls/credentials.ts';

// Ports and addresses

export { addressOf, isAnyHost, isLoopback, splitAddress } from './net/address.ts';
export { descriptorBudget } from './net/descriptor-budget.ts';
export { freePorts } from './net/free-ports.ts';
export { allClosed, endGently } from './net/lingering-close.ts';
export { chooseUws, type TransportChoice } from './net/links/transport/select.ts';
export { listenOn, type Uws } from './net/links/transport/uws-port.ts';
export { lookup } from './net/name-lookup.ts';
export { openPort, type Port, type PortOptions } from './net/port.ts';
export { mayBeOld, type RequestHandlers, readRequests, watchForStalls } from './net/request-reader.ts';

// The code of a state machine, as a worker bundles and loads it

export { asCommonJs, bundleCall, bundleModule } from './node/machine/bundle.ts';
export { type Bundle, type CallLocation, HOST_REQUIRE, type NativePackage, type Program } from './node/machine/code.ts';
export { loadProgram } from './node/machine/programs/load.ts';
