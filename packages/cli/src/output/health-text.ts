/** A VM's readiness probe, health probe and restart policy as text for people. */

import type { VmView } from '@n3x/core/api/schemas';
import { AFTER_TIMEOUT_SECONDS, skippedText } from '@n3x/core/model/start-order/start-order';
import { healthOf, healthProbe, restartOf } from '@n3x/core/model/vm/care';
import type { Probe } from '@n3x/core/model/vm/health';
import { killedText } from '@n3x/core/model/vm/killed-text';
import { printable } from '../sdk/texts/printable.ts';

function probeText(probe: Probe): string {
  switch (probe.type) {
    case 'process':
      return 'process';
    case 'console':
      return `console matches ${probe.pattern}`;
    case 'notify':
      return "the guest's systemd says so";
    case 'agent':
      return 'its guest agent answers';
    case 'tcp':
      return `tcp port ${probe.port}`;
    case 'http':
      return `http port ${probe.port}${probe.path}`;
    case 'command':
      return `command ${printable(probe.argv.join(' '))}`;
  }
}

function healthText(spec: VmView['spec']): string {
  const probe = healthProbe(spec);
  if (probe === undefined) return 'its process runs';
  const { intervalSeconds, timeoutSeconds, failures, successes } = healthOf(spec);
  return `${probeText(probe)}, every ${intervalSeconds}s within ${timeoutSeconds}s; unhealthy after ${failures}, healthy after ${successes}`;
}

function restartText(spec: VmView['spec']): string {
  const { policy, maxRestarts, windowSeconds, unhealthySeconds } = restartOf(spec);
  if (policy === 'never') return policy;
  const unhealthy = unhealthySeconds === undefined ? '' : `; when unhealthy for ${unhealthySeconds}s`;
  return `${policy}, at most ${maxRestarts} within ${windowSeconds}s${unhealthy}`;
}

/**
 * The fields of `vm show` about readiness, health, restarts and the stop timeout. Without `wide`, each of these
 * settings is shown only in the phase in which it applies.
 */
export function lifecycleFields(vm: VmView, wide: boolean): [string, string | undefined][] {
  const { spec, status } = vm;
  const ifInPhase = (phase: VmView['phase'], text: string) => (wide || vm.phase === phase ? text : undefined);
  const recentRestarts = status.startedAgain;
  const afterSeconds = spec.afterTimeoutSeconds ?? AFTER_TIMEOUT_SECONDS;
  return [
    ['Starts after', spec.after && `${spec.after.join(', ')} (waits at most ${afterSeconds}s)`],
    ['Last start', status.skipped && printable(skippedText(status.skipped))],
    ['Ready when', ifInPhase('starting', `${probeText(spec.readiness)} (within ${spec.readyTimeoutSeconds}s)`)],
    ['Healthy when', ifInPhase('unhealthy', healthText(spec))],
    ['Restart', ifInPhase('failed', restartText(spec))],
    ['Restarted', recentRestarts === undefined ? undefined : `${recentRestarts} lately, because its process had ended`],
    ['Updates', spec.switch && 'switch in place where possible'],
    [
      'Had to reboot',
      status.rebootCause &&
        `for generation ${status.rebootCause.generation}, because ${printable(status.rebootCause.message)}`,
    ],
    ['Stop within', ifInPhase('stopping', `${spec.stopTimeoutSeconds}s`)],
    ['Last stop', status.killed === undefined ? undefined : killedText(vm, status.killed)],
  ];
}
