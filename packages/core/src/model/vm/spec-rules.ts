/**
 * Validates the parts of a spec that need no cluster state. Both the state machine and the check of a flake use these
 * rules.
 */

import { hasOwnCode } from '../volume/vm-data.ts';
import { isFenced, type VmSpec } from './vm.ts';

/** Returns an error message if a VM has `maxLossSeconds`, but lacks the failover or the volumes that this needs. */
export function maxLossProblem(name: string, spec: VmSpec): string | undefined {
  if (spec.maxLossSeconds === undefined || (isFenced(spec) && spec.disposable !== true)) return undefined;
  return `VM ${name} has a limit for lost data, which needs --failover restart and volumes that n3x manages and keeps`;
}

/** Returns an error if a VM forwards the same host port twice: as a full sentence, and as an issue of that field. */
export function forwardProblem(name: string, { source }: VmSpec): { message: string; issue: string } | undefined {
  const ports = (source.kind === 'inline' ? source.forwards : []).flatMap(({ protocol, hostPort }) =>
    hostPort === undefined ? [] : `${protocol}/${hostPort}`,
  );
  const duplicate = ports.find((port, at) => ports.indexOf(port) < at);
  if (duplicate === undefined) return undefined;
  const issue = `host port ${duplicate} twice`;
  return { message: `VM ${name} forwards ${issue}: give each forward its own`, issue };
}

/** The refusal of settings for a volume that a VM lacks. */
export function unknownVolumeText(spec: VmSpec, volume: string): string {
  const hint = hasOwnCode(spec)
    ? ". A volume of the guest's own configuration takes settings after its first start"
    : '';
  return `there are settings for a volume ${volume}, which the VM lacks: correct the name${hint}`;
}

/** Returns the note for size settings, such as memory, that the guest's own configuration overrides. */
export function sizeFromFlakeText(settings: readonly string[]): string {
  const options = settings.map((one) => (one === 'memory' ? 'microvm.mem' : `microvm.${one}`));
  return `the guest's own configuration decides its ${settings.join(' and ')}, and this value only reserves room until the first build: set ${options.join(' and ')} there`;
}
