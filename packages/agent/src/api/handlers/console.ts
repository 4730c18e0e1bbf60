/** The console of a VM: the guest's output, and an input for typing. All who have it open share both. */
import { CONSOLE_INPUT_HEADER, CONSOLE_OTHERS_HEADER } from '@n3x/core/api/schemas';
import type { GuestUpgrade } from './upgrade.ts';

/** Most names in the header. */
const NAMES_MAX = 8;

/** The open consoles of this host's VMs. The budgets of streams bound it. */
const attached = new Set<{ readonly uid: string; readonly principal: string }>();

/** `GET /v1/vms/:name/console` */
export const CONSOLE: GuestUpgrade = {
  operation: 'openVmConsole',
  what: 'the console',
  halfOpen: false,
  open: async (backend, { name, uid }, _, signal, principal) => {
    const { output, input } = await backend.vmConsole(name, signal);
    const others = new Set([...attached].filter((one) => one.uid === uid).map((one) => one.principal));
    const own = { uid, principal };
    if (!output.destroyed) attached.add(own);
    output.once('close', () => attached.delete(own));
    const headers = {
      ...(input === null ? { [CONSOLE_INPUT_HEADER]: 'none' } : {}),
      ...(others.size === 0 ? {} : { [CONSOLE_OTHERS_HEADER]: [...others].slice(0, NAMES_MAX).join(', ') }),
    };
    return { output, input, headers };
  },
};
