/** `vm screen NAME`: opens the VNC console in the web UI, or serves it on a socket for a VNC viewer. */
import { requireScreen } from '@n3x/core/model/vm/screen';
import type { Context } from '../../invocation/context.ts';
import { throwIfForbidden } from '../../verbs/permission.ts';
import { openAt, type UiFlags } from './open.ts';
import { serveViewers } from './viewer-socket.ts';

export interface ScreenFlags extends UiFlags {
  readonly listen?: string;
}

/**
 * Runs until the user interrupts. A stopped VM is not an error, because an installer may need a key press right after
 * the VM starts.
 */
export async function screen(context: Context, [name = '']: readonly string[], flags: ScreenFlags): Promise<void> {
  // Like the serial console, the VNC console needs no quorum.
  const vm = await context.call('getVm', { params: { name }, query: { consistency: 'stale' } });
  requireScreen(vm);
  await throwIfForbidden(context, { action: 'vm.console', name });
  if (vm.phase === 'stopped' || vm.phase === 'failed' || vm.power === 'stopped') {
    context.tell(`vm ${name} is not running: its VNC console opens after "n3xctl vm start ${name}"`);
  }
  if (flags.listen === undefined) await openAt(context, `/vms/${encodeURIComponent(name)}?tab=screen`, flags);
  else await serveViewers(context, name, flags.listen);
}
