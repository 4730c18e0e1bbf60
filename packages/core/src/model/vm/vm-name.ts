/**
 * Names of VMs. A VM's name is unique in its project. In the project `default` it stands alone: `web`. In any other
 * project it follows the project's name: `shop.web`. This qualified name identifies the VM everywhere: in the state, in
 * directory and unit names on its host, and in messages. Names contain no dots themselves, so a qualified name is
 * unambiguous.
 */
import { z } from 'zod';
import { nameSchema } from '../names.ts';

/** The project that always exists. VMs belong to it unless they name another one. */
export const DEFAULT_PROJECT = 'default';

/** Longest name of a project. It leaves half of {@link VM_NAME_MAX} for the names of its VMs. */
export const PROJECT_NAME_MAX = 31;

/** Longest name of a VM, project included. It is part of unit names, paths and kernel parameters. */
export const VM_NAME_MAX = 63;

export const projectNameSchema = nameSchema.max(
  PROJECT_NAME_MAX,
  `a project name has at most ${PROJECT_NAME_MAX} characters, because the names of its VMs are appended to it`,
);

/** Name of a VM: `NAME`, or `PROJECT.NAME` outside the project `default`. */
export const vmNameSchema = z
  .string()
  .max(VM_NAME_MAX, `a VM name has at most ${VM_NAME_MAX} characters, its project included`)
  .regex(
    /^(?!default\.)(?:[a-z](?:[a-z0-9-]{0,29}[a-z0-9])?\.)?[a-z](?:[a-z0-9-]*[a-z0-9])?$/,
    'a name is 1 to 63 characters from a-z, 0-9 and -, starts with a letter and does not end with -; outside the project default it is PROJECT.NAME',
  );

/** The project of a VM, taken from its name. */
export function projectOf(vmName: string): string {
  const dot = vmName.indexOf('.');
  return dot < 0 ? DEFAULT_PROJECT : vmName.slice(0, dot);
}

/** The name of a VM within its project, which is also the host name of its guest. */
export function localName(vmName: string): string {
  return vmName.slice(vmName.indexOf('.') + 1);
}

/** The qualified name of a VM. */
export function qualifiedName(project: string, name: string): string {
  return project === DEFAULT_PROJECT ? name : `${project}.${name}`;
}
