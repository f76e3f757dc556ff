/** What a worker's HTTP port reports, as `http` in the `/status` of its admin port. */
export interface HttpStatus {
  readonly address: string;
  readonly library: 'uws' | 'node';
  readonly hasTls: boolean;
  readonly hasTokens: boolean;
  /** Why the token file or the certificate cannot be read again, so that the former one is still in use. */
  readonly problem: string | null;
  readonly connections: number;
  readonly maxConnections: number;
  /** Requests whose responses are not complete. */
  readonly requests: number;
  /** Those of them that are long polls or streams of events. */
  readonly waitingReaders: number;
  /** Bytes of bodies that are not answered yet. */
  readonly bufferedBytes: number;
  /** Bytes of responses that wait for their clients. */
  readonly unsentBytes: number;
  /** Requests that were ended because their clients were too slow, since the start. */
  readonly slowClients: number;
  /** Responses since the start, by status code. */
  readonly responses: Readonly<Record<number, number>>;
}
