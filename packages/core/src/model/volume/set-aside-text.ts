import { firstFew } from '../../base/first-few.ts';

/**
 * Returns the message of the event and the warning `DataSetAside`: during a removal, a host found files that n3x did
 * not make, and kept them under `names`.
 */
export function setAsideText(host: string, names: readonly string[]): string {
  return `a removal found files that n3x did not make, and set them aside as ${firstFew(names, 4)}: find them with \`n3xctl host orphans ${host}\`, then move or delete them`;
}
