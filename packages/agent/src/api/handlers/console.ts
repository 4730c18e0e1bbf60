/**
 * Opens the serial console and the VNC console (screen) of a VM. All users who have the same console open share its
 * output and its input.
 */

import { addAbortSignal, pipeline, type Readable, Transform } from 'node:stream';
import { CONSOLE_INPUT_HEADER, CONSOLE_OTHERS_HEADER } from '@n3x/core/api/schemas';
import { ControlFilter, SCREEN as DRAWING_ONLY } from '@n3x/core/base/control-filter';
import { N3xError } from '@n3x/core/base/errors';
import { requireScreen } from '@n3x/core/model/vm/screen';
import { projectOf } from '@n3x/core/model/vm/vm-name';
import type { GuestUpgrade } from './upgrade.ts';

/** Maximum number of names in the response header that lists a console's other users. */
const NAMES_MAX = 8;

/**
 * One entry for each open connection to a console or screen of this host's VMs. `subject` is `console UID` or `screen
 * UID`. The API's limits on open streams bound its size.
 */
const connections = new Set<{ readonly subject: string; readonly principal: string }>();

/** Registers a user of a console until `output` closes. Returns the header that names its other users. */
function registerUser(subject: string, principal: string, output: Readable): Record<string, string> {
  const others = new Set([...connections].filter((one) => one.subject === subject).map((one) => one.principal));
  const connection = { subject, principal };
  if (!output.destroyed) connections.add(connection);
  output.once('close', () => connections.delete(connection));
  return others.size === 0 ? {} : { [CONSOLE_OTHERS_HEADER]: [...others].slice(0, NAMES_MAX).join(', ') };
}

/**
 * Takes the queries out of a guest's output. Each attached terminal would answer them as if its user typed, also those
 * of the replayed lines, and the answer would reach whatever reads the console by then.
 */
function withoutQueries(output: Readable): Readable {
  const filter = new ControlFilter(DRAWING_ONLY);
  const filtered = new Transform({ transform: (bytes, _, done) => done(null, filter.push(bytes)) });
  // A failure destroys both streams, which ends the console.
  return pipeline(output, filtered, () => undefined);
}

/** `GET /v1/vms/:name/console` */
export const CONSOLE: GuestUpgrade = {
  operation: 'openVmConsole',
  what: 'the console',
  halfOpen: false,
  needs: ({ name, spec: { source } }) => {
    if (source.kind !== 'inline' || source.boot !== undefined) return [];
    const because = 'The console of a generated guest is a root shell without a password';
    return [{ action: 'vm.update', name, project: projectOf(name), because }];
  },
  open: async (backend, { name, uid }, _, signal, principal) => {
    const { output, input } = await backend.vmConsole(name, signal);
    const headers = {
      ...(input === null ? { [CONSOLE_INPUT_HEADER]: 'none' } : {}),
      ...registerUser(`console ${uid}`, principal, output),
    };
    return { output: withoutQueries(output), input, headers };
  },
};

/** `GET /v1/vms/:name/screen` */
export const SCREEN: GuestUpgrade = {
  operation: 'openVmScreen',
  what: 'the VNC console',
  halfOpen: false,
  check: (vm) => {
    requireScreen(vm);
    const { name, assignment } = vm;
    if (assignment !== null) return;
    throw new N3xError('N3X_UNREACHABLE', `VM ${name} is not running: it has no host`, { details: { name } });
  },
  open: async (backend, { name, uid }, _, signal, principal) => {
    const stream = addAbortSignal(signal, await backend.vmScreen(name));
    return { output: stream, input: stream, headers: registerUser(`screen ${uid}`, principal, stream) };
  },
};
