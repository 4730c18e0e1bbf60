/**
 * Converts VM names between the user's form and the API's form. This duplicates part of the model's `vm-name.ts`, so
 * that start-up need not load the schemas; a test compares the two.
 */
import { UsageError } from '../errors/usage-error.ts';

/** The project of VMs for which no project is named. */
export const DEFAULT_PROJECT = 'default';

const PROJECT = /^[a-z](?:[a-z0-9-]{0,29}[a-z0-9])?$/;

/** Whether the text can name a project. */
export function isProjectName(text: string): boolean {
  return PROJECT.test(text);
}

/** The project that a flag or variable names; `default` without one. Throws `UsageError` that names the flag or variable. */
export function readProject(flagOrVariable: string, text: string | undefined): string {
  if (text === undefined || text === '') return DEFAULT_PROJECT;
  if (isProjectName(text)) return text;
  throw new UsageError(
    `${flagOrVariable}: "${text}" is not a project name: use 1 to 31 of a-z, 0-9 and -, starting with a letter and not ending with -`,
  );
}

/** The name of a VM as the API takes it. A name without a project belongs to `project`. */
export function vmNameIn(project: string, name: string): string {
  if (name.startsWith(`${DEFAULT_PROJECT}.`)) return name.slice(DEFAULT_PROJECT.length + 1);
  return name.includes('.') || project === DEFAULT_PROJECT ? name : `${project}.${name}`;
}

/** The name of a VM without its project. */
export function nameInProject(name: string): string {
  return name.slice(name.indexOf('.') + 1);
}
