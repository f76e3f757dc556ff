/** Information about the server and the connection for commands such as CLIENT and INFO. */
import type { WorkerStatus } from '../../../net/status/status.ts';
import type { Setting } from '../store/entry-codec.ts';
import type { User, Users } from './users.ts';

/** Settings of a connection: database, memory limit and protocol version. Each change creates a new object. */
export interface Place extends Setting {
  readonly protocol: 2 | 3;
}

export interface ServerInfo {
  readonly port: number;
  readonly maxConnections: number;
  /** Memory limit for all keys and values, in MiB. */
  readonly maxMemory: number;
  describe(): WorkerStatus;
  /** Time in new log entries minus the time of the system clock, in milliseconds. */
  aheadMillis(): number;
  counts(): { readonly connections: number; readonly connectionsEver: number; readonly requests: number };
  sessions(): readonly SessionView[];
  /** Null: everybody may do everything. */
  readonly users: Users | null;
}

/** State of a connection that commands such as CLIENT and SELECT can read and change. */
export interface SessionView {
  readonly id: number;
  /** Network address of the client. */
  readonly peer: string;
  /** Number of commands that wait for EXEC; null if there is no transaction. */
  readonly queued: number | null;
  /** Null until the client has authenticated. */
  user: User | null;
  name: string;
  libraryName: string;
  libraryVersion: string;
  place: Place;
}
