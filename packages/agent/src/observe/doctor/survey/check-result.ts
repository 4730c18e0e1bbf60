/** What checks return. */

import type { Finding } from '@n3x/core/api/doctor-routes';
import { firstFew } from '@n3x/core/base/first-few';

/** One result of a check. The worst one becomes its finding. */
export interface CheckResult extends Omit<Finding, 'id'> {
  /** The VMs that its texts name. */
  readonly vms: readonly string[];
}

function having(status: CheckResult['status']) {
  return (message: string, remedy = '', ...vms: string[]): CheckResult => ({ status, message, remedy, vms });
}

/** Nothing is wrong. */
export const ok = having('ok');
/** It works, with a risk. */
export const warn = having('warn');
/** Something does not work. */
export const bad = having('bad');
/** The check could not run. */
export const unknown = having('unknown');

/** A text as one word of a shell command. */
export function word(text: string): string {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}

/** The first few names. */
export function some(names: readonly string[]): string {
  return firstFew(names, 4);
}
