/**
 * Consent. A harm is a consequence that loses data or ends a protection. n3xd refuses a request with a harm, unless the
 * request accepts its code. Clients load this file, so it has no schemas.
 */
import { ERROR_CODES, N3xError } from '../base/errors.ts';
import type { NoteCode, WithNotes } from './note.ts';

/** The codes of the notes that are harms. */
export const HARMS = [
  'BackupKeyShared',
  'SecretLost',
  'SecretKnown',
  'BackupsEnd',
  'BackupCopiesEnd',
  'BackupChecksEnd',
  'BackupsExpireSooner',
  'RulesEnd',
  'PeerNotCompared',
  'ReplicasEnd',
  'SnapshotsEnd',
  'PlacementEnds',
  'FailoverEnds',
  'CarriedSecretsEnd',
  'DataDisposable',
  'EvacuationLosesWrites',
  'VolumesDeleted',
  'SnapshotsDeleted',
  'FilesHidden',
  'VolumeStartsEmpty',
  'VolumeOutdated',
  'TargetMisplaced',
  'StillDeclared',
  'BothUse',
] as const satisfies readonly NoteCode[];

/** A harm as clients get it. A newer n3xd may send unknown codes. */
export interface Consequence {
  readonly code: string;
  readonly message: string;
}

/** In the parameter `accept`, this word stands for every code. */
export const ACCEPT_ALL = 'all';

/** Maximum number of consequences in the message of a refusal. Its details have all. */
const NAMED_MAX = 4;

/** Whether a request needs consent for a note with this code. */
export function isHarm(code: string | undefined): boolean {
  return HARMS.some((one) => one === code);
}

/** The harms among the notes of an answer, or of an object in a plan. */
export function harmsIn({ notes = [], noteCodes = [] }: WithNotes): Consequence[] {
  return notes.flatMap((message, at) => {
    const code = noteCodes[at];
    return code !== undefined && isHarm(code) ? { code, message } : [];
  });
}

/** The harms of a plan. Each message begins with its object. */
export function planHarms(plan: {
  readonly objects: readonly (WithNotes & { readonly kind: string; readonly name: string })[];
}): Consequence[] {
  return plan.objects.flatMap((one) =>
    harmsIn(one).map(({ code, message }) => ({ code, message: `${one.kind} ${one.name}: ${message}` })),
  );
}

/** The consequences that the codes in `accepted` do not cover. */
export function unaccepted<T extends Consequence>(consequences: readonly T[], accepted: readonly string[]): T[] {
  return accepted.includes(ACCEPT_ALL) ? [] : consequences.filter(({ code }) => !accepted.includes(code));
}

/** The codes of some consequences, each once. */
export function codesOf(consequences: readonly Consequence[]): string[] {
  return [...new Set(consequences.map(({ code }) => code))];
}

/** The first few consequences in one line. */
export function consequencesText(consequences: readonly Consequence[]): string {
  const messages = [...new Set(consequences.map(({ message }) => message))];
  const more = messages.length > NAMED_MAX ? [`and ${messages.length - NAMED_MAX} more`] : [];
  return [...messages.slice(0, NAMED_MAX), ...more].join('; ');
}

/**
 * The refusal of a request that lacks consent, by an n3xd with `version`. n3xctl words its own question from the
 * details. n3xctl 0.5.0 prints the message instead, and would drop the message of a new error code.
 */
export function consentRefusal(consequences: readonly Consequence[], version: string): N3xError {
  const wayOut = `To accept that, use accept=${codesOf(consequences).join(',')} in the API, or --yes in n3xctl. n3xctl 0.5.0 cannot accept it: upgrade it to the build of this n3xd, ${version}`;
  return new N3xError(
    ERROR_CODES.refused,
    `nothing was changed, because this would follow: ${consequencesText(consequences)}. ${wayOut}`,
    {
      details: { consequences: consequences.map(({ code, message }) => ({ code, message })) },
    },
  );
}

function consequencesAt(holder: unknown): Consequence[] {
  const { consequences }: { consequences?: unknown } = Object(holder);
  if (!Array.isArray(consequences)) return [];
  return consequences.flatMap((one: unknown) => {
    const { code, message }: { code?: unknown; message?: unknown } = Object(one);
    return typeof code === 'string' && typeof message === 'string' ? { code, message } : [];
  });
}

/** The consequences for which a request was refused. Empty for any other error. */
export function refusedConsequences(error: unknown): Consequence[] {
  const { details }: { details?: unknown } = Object(error);
  return consequencesAt(details);
}

/** The consequences for which the real request would be refused, from the answer to its dry run. */
export function dryRunConsequences(answer: unknown): Consequence[] {
  const { dryRun }: { dryRun?: unknown } = Object(answer);
  return consequencesAt(dryRun);
}
