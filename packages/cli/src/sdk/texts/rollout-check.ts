import type { RolloutCheck } from '@n3x/core/model/rollout/rollout';

/** Formats a health check as the value of `--health`. */
export function checkText(check: RolloutCheck): string {
  if (check.type === 'unit') return `unit:${check.unit}`;
  return check.type === 'http' ? check.url : `command:${check.argv.join(' ')}`;
}
