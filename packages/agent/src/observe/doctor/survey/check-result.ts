/** What checks return. */

import type { Finding } from '@n3x/core/api/doctor-routes';
import { firstFew } from '@n3x/core/base/first-few';

/** One result of a check. The worst one becomes its finding. */
export interface CheckResult extends Omit<Finding, 'id'> {
  /** The VMs that its texts name. */
  readonly vms: readonly string[];
}

function withStatus(status: CheckResult['status']) {
  return (message: string, remedy = '', ...vms: string[]): CheckResult => ({ status, message, remedy, vms });
}

/** Nothing is wrong. */
export const ok = withStatus('ok');
/** It works, with a risk. */
export const warn = withStatus('warn');
/** Something does not work. */
export const bad = withStatus('bad');
/** The check could not run. */
export const unknown = withStatus('unknown');

/** Quotes a string as one word of a shell command, if it needs quoting. */
export function shellWord(text: string): string {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}

/** Lists the first four names for a message. */
export function some(names: readonly string[]): string {
  return firstFew(names, 4);
}
