/** The error class for failures of a backup target, with the messages that users see. */
import { N3xError } from '@n3x/core/base/errors';
import type { Target } from './keys/target.ts';
import type { Diagnosis, ResticProblem, Retry } from './restic-words.ts';

export type { Target };

/** What is known of a failure: its kind (`problem`) and the program's own message (`said`). */
type FailureFacts = Pick<Diagnosis, 'problem' | 'said'> &
  Partial<Diagnosis> & { readonly gaveUpOn?: Retry | undefined };

function messageOf({ name, settings }: Target, host: string, { problem, said }: FailureFacts): string {
  const { keyFile, repository } = settings;
  switch (problem) {
    case 'key':
      if (keyFile === undefined)
        return `the key does not open backup target ${name}: give the current password of its repository with --key`;
      return `the key in ${keyFile} on host ${host} does not open backup target ${name}: use the current password of its repository`;
    case 'missing':
      return `host ${host} finds no repository at ${repository} for backup target ${name}: check that its disk is mounted and its server has it`;
    case 'locked':
      return `backup target ${name} is locked by ${said}: try again when that has ended`;
    case 'full':
      return `backup target ${name} is full: give ${repository} more space, or keep fewer backups and run \`n3xctl backup prune --target ${name}\``;
    case 'hostFull':
      return `host ${host} has no space for restic's cache or temporary files: free some (${said})`;
    case 'silent':
      return `host ${host} cannot use backup target ${name}: ${repository} does not answer (${said}): check its address, and that its server runs`;
    case 'damaged':
    case 'other':
      return `host ${host} cannot use backup target ${name}: ${said}`;
  }
}

/** A failed run of restic, or a failed request to its repository. */
export class ResticError extends N3xError {
  readonly problem: ResticProblem;
  /** The program's own error message, in one line and without secrets. */
  readonly said: string;
  /** Whether restic could not take a lock because the target accepts no writes. */
  readonly lacksLock: boolean;
  /** The request whose failures made n3x end the run. */
  readonly gaveUpOn: Retry | undefined;

  constructor(target: Target, host: string, facts: FailureFacts) {
    const isRefused = facts.problem === 'key' || facts.problem === 'missing';
    super(isRefused ? 'N3X_REFUSED' : 'N3X_DRIVER', messageOf(target, host, facts));
    this.problem = facts.problem;
    this.said = facts.said;
    this.lacksLock = facts.lacksLock === true;
    this.gaveUpOn = facts.gaveUpOn;
  }
}

/** Whether `error` is a {@link ResticError} with this problem. */
export function hasProblem(error: unknown, problem: ResticProblem): boolean {
  return error instanceof ResticError && error.problem === problem;
}
