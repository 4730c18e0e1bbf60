/** Refuses a probe by the guest agent where it could never pass. */
import { ERROR_CODES } from '../../base/errors.ts';
import { FIRST_HARDWARE, hardwareOf } from '../../model/vm/hardware-revision.ts';
import type { Vm } from '../../model/vm/vm.ts';
import { no, type Verdict } from '../verdict.ts';

/**
 * Refuses an `agent` probe for a guest that has no guest agent. In the first revision of the virtual hardware
 * (`--hardware`), a generated guest has one only if it has mounted volumes, or if a module adds one.
 */
export function agentRefusal(vm: Pick<Vm, 'name' | 'spec' | 'hardware'>): Verdict | undefined {
  const { source, readiness, health } = vm.spec;
  if (readiness.type !== 'agent' && health?.probe?.type !== 'agent') return undefined;
  if (source.kind !== 'inline' || source.boot !== undefined || hardwareOf(vm) !== FIRST_HARDWARE) return undefined;
  if (source.modules.length > 0 || source.volumes.some(({ mountPoint }) => mountPoint !== undefined)) return undefined;
  const message = `${vm.name} has no guest agent in hardware revision 1: add --hardware 2, or use another probe than agent`;
  return no(ERROR_CODES.refused, message, { name: vm.name });
}
