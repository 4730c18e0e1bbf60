/** Resolves the volume names that users write on the command line. */
import { ambiguousText, isVolumeUid, volumesMatching } from '@n3x/core/api/volume-ref';
import type { VolumeView } from '@n3x/core/api/volume-routes';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { Context } from '../invocation/context.ts';
import { DEFAULT_PROJECT, vmNameIn } from '../sdk/requests/project-name.ts';

const ownerOf = ({ vm, formerVm }: VolumeView): string => vm ?? formerVm ?? '';

/** The project of its VM, or of its last VM. */
export function projectOfVolume(volume: VolumeView): string {
  const [first = '', name] = ownerOf(volume).split('.');
  return name === undefined ? DEFAULT_PROJECT : first;
}

/** The volume that `ref` means, if any. Throws `N3X_CONFLICT` when it means several. */
export function volumeAmong(ref: string, volumes: readonly VolumeView[]): VolumeView | undefined {
  const named = volumes.map((view) => ({
    ...view,
    view,
    owner: ownerOf(view),
    isReplaced: view.replaced !== undefined,
  }));
  const found = volumesMatching(ref, named);
  if (found.length > 1) throw new N3xError(ERROR_CODES.conflict, ambiguousText(ref, found));
  return found[0]?.view;
}

/**
 * Turns a user's name for a volume into a reference for the API. If a project is selected, its volumes take precedence.
 */
export async function volumeRef(context: Context, text: string): Promise<string> {
  const [, vm, name] = /^([^/]+)\/([^/]+)$/.exec(text) ?? [];
  const ref = vm === undefined ? text : `${vmNameIn(context.project, vm)}.${name}`;
  const project = context.chosenProject;
  if (project === undefined || isVolumeUid(ref)) return ref;
  const read = { deadline: context.requestDeadline(), query: context.consistency };
  const { items } = await context.call('listVolumes', read);
  const inProject = volumeAmong(
    ref,
    items.filter((volume) => projectOfVolume(volume) === project),
  );
  if (inProject !== undefined) return inProject.uid;
  // A volume of another project matches only by its own name or with the full name of its VM, so that a short form
  // never selects it by accident.
  const other = volumeAmong(
    ref,
    items.filter((one) => ref === one.name || ref === `${ownerOf(one)}.${one.name}`),
  );
  if (other === undefined) {
    const message = `volume ${text} does not exist in project ${project}: \`n3xctl volume list\` shows those that do`;
    throw new N3xError(ERROR_CODES.notFound, message, { details: { kind: 'volume', name: text } });
  }
  context.tell(`volume ${text} belongs to project ${projectOfVolume(other)}`);
  return other.uid;
}
