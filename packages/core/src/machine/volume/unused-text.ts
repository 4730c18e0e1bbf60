/** Names the data in a pool that no VM uses, for refusals and warnings about its space. */
import { firstFew } from '../../base/first-few.ts';
import { roughSizeMib } from '../../model/quantity.ts';
import type { UnusedImage } from '../state/unused-data.ts';

/** Maximum number of volumes that are named. */
const MAX_NAMED = 4;

/** Formats the total size and the first uids of the images of one type. Returns undefined if there are none. */
function usageText(images: readonly UnusedImage[], type: UnusedImage['type']): string | undefined {
  const ofType = images.filter((image) => image.type === type);
  const mib = ofType.reduce((sum, { dataMib }) => sum + dataMib, 0);
  const uids = ofType.map(({ uid }) => uid);
  return ofType.length === 0 ? undefined : `${roughSizeMib(mib)} (${firstFew(uids, MAX_NAMED)})`;
}

/**
 * Returns a clause about the unused images, to append to a message about their pool. It is empty if there are none to
 * mention.
 */
export function unusedText(images: readonly UnusedImage[]): string {
  const replaced = usageText(images, 'replaced');
  const old = usageText(images, 'oldCopy');
  const parts = [
    replaced && `replaced volumes take ${replaced} until \`n3xctl volume prune\``,
    old && `old copies of moved volumes take ${old} until their VMs have run`,
  ].filter(Boolean);
  return parts.length === 0 ? '' : `, where ${parts.join(', and ')}`;
}
