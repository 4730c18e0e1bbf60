/** The mirror of a volume as text for people. */
import type { VolumeView } from '@n3x/core/api/volume-routes';
import { printable } from '../sdk/texts/printable.ts';
import type { Paint } from '../terminal/terminal.ts';

type Mirror = VolumeView['mirror'];

/** How a mirror stands, in a few words. */
export function mirrorCell(mirror: Mirror, paint: Paint): string {
  if (mirror === undefined) return '-';
  if (mirror.peer === null) return 'in Ceph';
  const { host, inSync, reachable } = mirror.peer;
  if (!reachable) return paint('bad', `${host} is unreachable`);
  return inSync ? paint('good', `${host} is in sync`) : paint('bad', `${host} is behind`);
}

function outlook({ peer }: NonNullable<Mirror>): string {
  if (peer === null) return 'every host with this pool can take over';
  if (peer.inSync) return `it has every write, and can take over${peer.reachable ? '' : ' once it is back'}`;
  return 'it cannot take over until it has caught up';
}

/** The lines of `volume show` about a mirror. */
export function mirrorFields(mirror: Mirror, paint: Paint): [string, string][] {
  if (mirror === undefined) return [];
  const { name, port, problems } = mirror;
  return [
    ['Mirror', `${mirrorCell(mirror, paint)}: ${outlook(mirror)}`],
    port === null ? ['  image', name] : ['  DRBD', `${name}, TCP port ${port}`],
    ...problems.map(({ host, problem }): [string, string] => [`  on ${host}`, paint('bad', printable(problem))]),
  ];
}
