/** Connections to a TCP port of a guest, from any host of the cluster. */
import { ROUTES } from '@n3x/core/api/routes';
import { GUEST_STARTED_HEADER } from '@n3x/core/api/schemas';
import { readInput } from '../calls/problems.ts';
import type { GuestUpgrade } from './upgrade.ts';

/** `GET /v1/vms/:name/tunnel` */
export const TUNNEL: GuestUpgrade = {
  operation: 'openVmTunnel',
  what: 'a connection to the guest',
  halfOpen: true,
  open: async (backend, vm, query) => {
    const { port } = readInput(ROUTES.openVmTunnel.query, Object.fromEntries(query));
    const { stream, startedAtMs } = await backend.vmPort(vm, port);
    return { output: stream, input: stream, headers: { [GUEST_STARTED_HEADER]: String(startedAtMs) } };
  },
};
