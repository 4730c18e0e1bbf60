/** Classifies failures of Nix by its output. The wording changes between versions; this knows all since 2.8. */
import { stripVTControlCharacters } from 'node:util';
import { errorOf, fetchProblem } from '@n3x/core/base/nix-output';
import { DriverFailure } from '../base/failure.ts';
import type { NixOptions, NixResult } from './nix-calls.ts';

/**
 * Matches the errors for a missing local repository. If the input is locked, Git reports the missing repository, and
 * Nix then blames the revision.
 */
const NO_REPOSITORY =
  /^fatal: '(\/[^']*)' does not appear to be a git repository$[\s\S]* of repository 'file:\/\/\1'|error: Git repository "(\/[^"]*)" does not exist/m;
/**
 * Matches build failures that do not depend on what is built: the connection to a cache or to the Nix daemon broke, or
 * garbage collection removed a path.
 */
const TRANSIENT =
  /^error: (?:Nix daemon disconnected|unexpected end-of-file|some substitutes for the outputs|path '[^']+' is not valid)/i;
/** Matches a failed download in a build's log, by the exit codes of curl(1) for network errors. */
const DOWNLOAD_FAILED = /> curl: \((?:5|6|7|28|35|52|55|56)\)/;
/** A builder that got SIGKILL, as Nix or the builder's shell sees it. */
const KILLED = /failed (?:due to signal 9\b|with exit code 137\b)/;
const NO_FLAKE =
  /getting status of|(?:path|repository|tarball) .* does not exist|is not a flake|does not contain a \S*flake\.nix|cannot find flake|unsupported tarball|is not an absolute path|unrecogni[sz]ed URL|not a valid flake|is not a valid URL/i;
/** An option that n3x sets in a generated guest, and to which a module gives another value. */
const CONFLICT = /option `microvm\.(mem|vcpu|hypervisor|vsock\.cid)['`] has conflicting definition/;
const FLAG_OF_OPTION: Readonly<Record<string, string>> = {
  mem: '--memory',
  vcpu: '--vcpu',
  hypervisor: '--hypervisor',
};
/** NixOS says this in the trace of a module that uses an unknown argument. */
const MODULE_ARGUMENT = /while evaluating the module argument `([\w-]+)'/g;
const OWN_GUEST_ADVICE = 'put the module into `microvm.vms` of a collection, or into a flake for --flake';

/** Explains why a module written for a standalone guest fails in a generated guest. Undefined for other errors. */
function moduleProblem(stderr: string, error: string): string | undefined {
  const [, option] = CONFLICT.exec(error) ?? [];
  if (option !== undefined) {
    const flag = FLAG_OF_OPTION[option];
    const fix = flag === undefined ? 'remove that line' : `give ${flag} the same value`;
    return `a module sets microvm.${option}, which n3x sets too: ${fix}, or ${OWN_GUEST_ADVICE}`;
  }
  const argument = [...stderr.matchAll(MODULE_ARGUMENT)].at(-1)?.[1];
  // An unknown argument shows as a missing attribute, or as infinite recursion if the module uses it in `imports`.
  const isInImports = error.includes('infinite recursion') && argument !== 'pkgs';
  if (argument === undefined || !(isInImports || error.includes(`attribute '${argument}' missing`))) return undefined;
  return `a module needs the argument \`${argument}\`, and a generated guest has no specialArgs: ${OWN_GUEST_ADVICE}`;
}

function unfetched(ref: string, why: string): DriverFailure {
  return new DriverFailure('FlakeNotFound', `cannot fetch ${ref} or one of its inputs: ${why}`, true);
}

/** Finds out why a call of Nix failed. Its time limit must have been `options.buildTimeoutMs`, which the message names. */
export function classifyNixFailure(
  target: { readonly ref: string; readonly attribute: string; readonly isGenerated?: boolean },
  result: NixResult,
  options: NixOptions,
): DriverFailure {
  const { stderr } = result;
  if (result.spawnError !== undefined) {
    const message = `cannot run ${options.binary} (${result.spawnError}): install Nix or set nix.binary`;
    return new DriverFailure('NixMissing', message, false);
  }
  if (result.timedOut) {
    const seconds = Math.round(options.buildTimeoutMs / 1000);
    return new DriverFailure('BuildTimedOut', `the build took longer than ${seconds} s (nix.build_timeout)`, true);
  }
  if (result.signal === 'SIGKILL' || KILLED.test(stderr)) {
    const message =
      'the build was killed, probably because its host ran out of memory: raise reserve.memory there, or move a VM away';
    return new DriverFailure('BuildKilled', message, true);
  }
  if (result.notRefreshed !== undefined) return unfetched(target.ref, result.notRefreshed);
  const nixError = errorOf(stderr);
  if (/No space left on device|Disk quota exceeded/.test(stderr)) {
    return new DriverFailure('DiskFull', `the host's disk is full: ${nixError.whole}`, true);
  }
  const moduleMessage = target.isGenerated ? moduleProblem(stderr, nixError.first) : undefined;
  if (moduleMessage !== undefined) return new DriverFailure('BuildFailed', moduleMessage, false);
  if (/does not provide attribute|attribute 'declaredRunner' missing|attribute 'microvm' missing/.test(stderr)) {
    const message = `${target.ref} has no nixosConfigurations.${target.attribute} that defines a microVM`;
    return new DriverFailure('AttributeMissing', message, false);
  }
  // The pattern has one group for a locked input and one for an unlocked one. Take whichever matched.
  const [, locked, repository = locked] = NO_REPOSITORY.exec(stripVTControlCharacters(stderr)) ?? [];
  if (repository !== undefined && !target.ref.includes(repository)) {
    const message = `${target.ref} has the input ${repository}, and this host has no such Git repository: each host builds for itself, so give the input an address that all hosts can read, or copy it into the flake`;
    return new DriverFailure('FlakeNotFound', message, false);
  }
  const fetchError = fetchProblem(stderr);
  if (fetchError !== undefined) return unfetched(target.ref, fetchError);
  if (NO_FLAKE.test(nixError.first)) {
    return new DriverFailure('FlakeNotFound', `there is no flake at ${target.ref}: ${nixError.first}`, false);
  }
  const isRetriable = TRANSIENT.test(nixError.first) || DOWNLOAD_FAILED.test(nixError.whole);
  return new DriverFailure('BuildFailed', `the build failed: ${nixError.whole}`, isRetriable);
}
