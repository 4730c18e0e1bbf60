/** Images as users see them: without the credentials of their URLs. */
import type { ImageView } from '@n3x/core/api/image-routes';
import { copyText } from '@n3x/core/host/images/start-blocker';
import { originOn } from '@n3x/core/machine/image/from-vm';
import { imageTroubleText, sourceText, usersOf } from '@n3x/core/machine/image/uses';
import type { ClusterState } from '@n3x/core/machine/state/state';
import { type Image, imageState } from '@n3x/core/model/image/image';
import { projectOf } from '@n3x/core/model/vm/vm-name';

/** Says what an image without content is waiting for, judging by its first copy. */
function pendingText(state: ClusterState, { origin, copies: [copy] }: Image): string {
  const host = copy && state.host(copy.hostId);
  const awaitsSnapshot =
    origin !== undefined && host?.reachable && originOn(state, origin.snapshot, host.id) === 'pending';
  return awaitsSnapshot ? `${host.name} takes a snapshot of the disk` : copyText(state, copy);
}

/** An image as users see it. */
export function imageView(state: ClusterState, image: Image): ImageView {
  const { kind, name, id, content, system, failure, copies, moment, machine, createdAtMs, modifiedIndex } = image;
  return {
    kind,
    name,
    project: projectOf(name),
    id,
    state: imageState(image),
    message: failure ?? imageTroubleText(image) ?? (content === undefined ? pendingText(state, image) : ''),
    source: sourceText(image),
    content: content === undefined ? null : { ...content, ...(system && { system }) },
    ...(moment && { moment }),
    ...(machine && { machine }),
    ...(image.source.type === 'vm' && { backups: (image.backups ?? []).map(({ target }) => target) }),
    hosts: copies.map(({ hostId, pool, isWhole = false, progress = null, problem = null }) => {
      const { name: host = String(hostId), reachable = false } = state.host(hostId) ?? {};
      return { host, pool, isWhole, reachable, progress, problem };
    }),
    neededBy: usersOf(state, name),
    createdAtMs,
    modifiedIndex,
  };
}
