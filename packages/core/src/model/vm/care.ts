/** Fills in the defaults for health checks and restarts. Free of schemas, so that programs load it quickly. */
import type { Health, Probe, Restart } from './health.ts';
import { HEALTH_DEFAULTS, RESTART_DEFAULTS } from './health-defaults.ts';

/** The health settings of a VM, or the defaults. */
export function healthOf(spec: { readonly health?: Health | undefined }): Health {
  return spec.health ?? HEALTH_DEFAULTS;
}

/** The restart settings of a VM, or the defaults. */
export function restartOf(spec: { readonly restart?: Restart | undefined }): Restart {
  return spec.restart ?? RESTART_DEFAULTS;
}

/** The health probe of a booted guest; undefined when only its process is watched. */
export function healthProbe(spec: {
  readonly readiness: Probe;
  readonly health?: Health | undefined;
}): Probe | undefined {
  const probe = spec.health?.probe ?? spec.readiness;
  // A console line cannot become untrue later, and a dead process is noticed without a probe.
  return probe.type === 'console' || probe.type === 'process' ? undefined : probe;
}
