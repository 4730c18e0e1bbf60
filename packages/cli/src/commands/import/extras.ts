/**
 * Carries over an imported VM's settings other than hardware: labels, notes, backup exclusions and deletion protection.
 */
import { N3xError } from '@n3x/core/base/errors';
import { ANNOTATION_VALUE_MAX, type Annotations, LABELS_MAX, type Labels } from '@n3x/core/model/names';
import type { Context } from '../../invocation/context.ts';
import type { Findings, ForeignVm } from './foreign-vm.ts';

/** Maximum number of annotations for one description. A Proxmox description can be twice as long as one annotation. */
const NOTES_ANNOTATIONS_MAX = 8;

/** The settings that are not part of a spec. They are applied after the VM is created. */
export interface Extras {
  readonly annotations: Annotations;
  /** The names of the volumes that stay out of backups. */
  readonly excluded: readonly string[];
  readonly isProtected: boolean;
}

/** Converts each tag to the label `TAG=true`, and adapts tags that are not valid label keys. */
export function labelsOf({ tags = [] }: ForeignVm, { changed, dropped }: Findings): Labels {
  const labels = new Map<string, string>();
  for (const tag of new Set(tags)) {
    const key = tag
      .replaceAll('+', '-plus')
      .replace(/[^\w.-]/g, '-')
      .replace(/^[_.-]+/, '')
      .slice(0, 63)
      .replace(/[_.-]{1,63}$/, '');
    if (key === '' || labels.size === LABELS_MAX) {
      dropped.push(
        `tag ${tag} (${key === '' ? 'a label needs a letter or a digit' : `a VM has ${LABELS_MAX} labels`})`,
      );
      continue;
    }
    if (key !== tag) changed.push(`tag ${tag} becomes the label ${key}`);
    labels.set(key, 'true');
  }
  return Object.fromEntries(labels);
}

/** Converts the description to the annotation `notes`. A long description continues in `notes-2`, and so on. */
export function annotationsOf({ description = '' }: ForeignVm, { changed, dropped }: Findings): Annotations {
  const parts: string[] = [];
  let rest = description.trim();
  while (rest !== '' && parts.length < NOTES_ANNOTATIONS_MAX) {
    // Never split a surrogate pair.
    const part = rest.slice(0, ANNOTATION_VALUE_MAX).replace(/[\ud800-\udbff]$/, '') || rest;
    parts.push(part);
    rest = rest.slice(part.length);
  }
  if (parts.length > 1)
    changed.push('the description is too long for the notes, and goes on in the annotation notes-2');
  if (rest !== '') dropped.push(`the last ${rest.length} characters of the description`);
  return Object.fromEntries(parts.map((part, at) => [at === 0 ? 'notes' : `notes-${at + 1}`, part]));
}

/**
 * Awaits a request. If it fails with an `N3xError`, returns a note with the command that the user can run later. The
 * disks are uploaded by now, so a refusal must not undo the import.
 */
async function noteIfRefused(request: Promise<unknown>, what: string, command: string): Promise<string[]> {
  try {
    await request;
    return [];
  } catch (error) {
    if (!(error instanceof N3xError)) throw error;
    return [`the VM lacks ${what} (${error.message}): run \`n3xctl ${command}\``];
  }
}

/**
 * Sets a new VM's annotations, and excludes the chosen volumes from backups. Returns a note for each refused request.
 */
export async function applyExtras(
  context: Context,
  {
    name,
    volumes = [],
  }: { readonly name: string; readonly volumes?: readonly { uid: string; name: string }[] | undefined },
  { annotations: set, excluded }: Extras,
): Promise<string[]> {
  const notes: string[] = [];
  if (Object.keys(set).length > 0) {
    const request = context.call('annotateVm', { params: { name }, body: { set } });
    notes.push(...(await noteIfRefused(request, 'its notes', `vm annotate ${name} notes=TEXT`)));
  }
  for (const volume of volumes.filter((one) => excluded.includes(one.name))) {
    const request = context.call('setVolume', { params: { ref: volume.uid }, body: { backup: false } });
    const command = `volume set ${name}/${volume.name} --no-backup`;
    notes.push(...(await noteIfRefused(request, `the exclusion of ${volume.name} from backups`, command)));
  }
  return notes;
}

/**
 * Protects the VM against deletion if the original was protected. Returns a note if that is refused. Call it last,
 * because a failed import must be able to delete its VM.
 */
export async function protect(context: Context, name: string, { isProtected }: Extras): Promise<string[]> {
  if (!isProtected) return [];
  const request = context.call('protectVm', { params: { name } });
  return await noteIfRefused(request, 'its protection against deletion', `vm protect ${name}`);
}
