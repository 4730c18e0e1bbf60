/** Which VMs have a screen. n3xctl and the web UI read this without loading a schema. */
import { N3xError } from '../../base/errors.ts';
import type { Vm } from './vm.ts';

/** Only image-based VMs have a screen. */
export function hasScreen({ source }: Vm['spec']): boolean {
  return source.kind === 'inline' && source.boot !== undefined;
}

/** Throws `N3X_REFUSED` unless the VM has a screen. */
export function requireScreen({ name, spec }: Pick<Vm, 'name' | 'spec'>): void {
  if (hasScreen(spec)) return;
  const message = `VM ${name} has no VNC console, because Nix builds its guest: use "n3xctl vm console ${name}"`;
  throw new N3xError('N3X_REFUSED', message, { details: { name } });
}
