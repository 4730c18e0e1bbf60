/** The mirror of a volume in the form for clients. */
import type { VolumeView } from '@n3x/core/api/volume-routes';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { VolumeMirror } from '@n3x/core/model/mirror';

/** The field `mirror` of a volume's view; nothing for a volume without a mirror. */
export function mirrorView(state: ClusterState, link: VolumeMirror | undefined): Pick<VolumeView, 'mirror'> {
  if (link === undefined) return {};
  const { name, engine, peer } = link;
  const mirror = state.table('mirror').get(name);
  const problems = (mirror?.members ?? []).flatMap(({ hostId, problem }) => {
    const host = state.host(hostId)?.name;
    return host === undefined || problem === undefined ? [] : [{ host, problem }];
  });
  const reachable = state.host(peer?.hostId ?? 0)?.reachable === true;
  const shown = peer === undefined ? null : { host: peer.host, inSync: peer.inSync, reachable };
  return { mirror: { name, engine, peer: shown, port: mirror?.drbd?.port ?? null, problems } };
}
