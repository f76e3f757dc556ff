/** Asks a typed state machine what it is, for a caller that does not have its type. */
import type { CallOptions, LogService } from '../../../service.ts';
import { type MachineDescription, TYPED_QUERY } from '../format/calls.ts';
import { ask } from './outcomes.ts';

export const describeMachine = async (service: LogService, options: CallOptions): Promise<MachineDescription> =>
  (await ask(service, 'describe', Uint8Array.of(TYPED_QUERY.describe), options)) as MachineDescription;
