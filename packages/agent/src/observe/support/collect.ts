/**
 * Collects this host's part of a support bundle: logs, versions and diagnostics for a bug report, with all known
 * secrets removed.
 */
import { hostname } from 'node:os';
import { stripVTControlCharacters } from 'node:util';
import type { Examination } from '@n3x/core/api/doctor-routes';
import { allowedFields, LEFT_OUT, mapStrings } from '@n3x/core/api/support-fields';
import { CONSOLES_MAX, type SupportPart } from '@n3x/core/api/support-routes';
import { describeError } from '@n3x/core/base/errors';
import { Redactor } from '@n3x/core/base/redaction';
import { withDeadline } from '../../base/waiting.ts';
import { salvageConfig } from '../../config/salvage.ts';
import type { ConfigFile } from '../../config/schema.ts';
import { Layout } from '../../drivers/microvm/layout.ts';
import { CONSOLE_LOG } from '../../drivers/vm/console/console.ts';
import { BUILD_LOG } from '../../nix/build-log.ts';
import type { Keyring } from '../../secrets/keyring.ts';
import type { Subject } from '../doctor/survey/subject.ts';
import { addClusterSecrets, addHostSecrets, exposedIn, inSlices } from './known-secrets.ts';
import { endOfFile, journal, processes, units, versions } from './sources.ts';

/** Time limit of one source in ms. */
const SOURCE_TIMEOUT_MS = 7_500;
/** Maximum number of build logs, and the bytes that are read from the end of a build log and of a console log. */
const BUILDS_MAX = 16;
const BUILD_BYTES = 32_768;
const CONSOLE_BYTES = 131_072;

/** What to collect. */
export interface CollectOptions {
  readonly subject: Subject;
  /** The configuration in use. */
  readonly values: ConfigFile;
  readonly examination: Promise<Examination>;
  /** VMs whose consoles are wanted. */
  readonly logs: readonly string[];
  /** Whether the caller may see a VM. */
  readonly sees: (vm: string) => boolean;
  /** Absent without a running n3xd. */
  readonly daemon?: { readonly raft: unknown; keyring(): Promise<Keyring> };
}

/** One file of the bundle: its name, the function that reads its content, and the VM that it is about. */
type Source = readonly [name: string, read: () => unknown, vm?: string];

/** The names of this host and of the cluster's objects, by kind. */
function namesOf({ running, config }: Subject, vms: readonly string[]): SupportPart['names'] {
  const names: SupportPart['names'] = { host: [config.name, hostname(), ...config.remote.names], vm: [...vms] };
  for (const object of running?.state?.objects() ?? []) {
    if (!('name' in object) || object.name === undefined) continue;
    const list = names[object.kind] ?? [];
    list.push(object.name);
    names[object.kind] = list;
  }
  return names;
}

/** Tells the redactor all secrets that the cluster's state, the configuration and this host's files hold. */
async function learnSecrets(redactor: Redactor, { subject, daemon, values }: CollectOptions): Promise<void> {
  const { config, running } = subject;
  if (running?.state !== undefined && daemon !== undefined)
    await addClusterSecrets(redactor, running.state, daemon.keyring);
  if (config.file !== null) {
    const { values: onDisk, dropped } = await salvageConfig(config.file);
    // The result is not needed: this call also registers the private values with the redactor.
    allowedFields(onDisk, redactor);
    redactor.addPrivate(dropped.join('\n'));
  }
  await addHostSecrets(redactor, subject, values);
}

/**
 * Returns the sources for the build logs of failed VMs and the requested console logs. None without the cluster's
 * state, because the secrets to redact are then unknown.
 */
function vmSources(
  { subject: { running }, logs, sees }: CollectOptions,
  layout: Layout,
  missing: SupportPart['missing'],
): Source[] {
  if (running?.state === undefined) {
    missing.push({ what: 'logs of VMs', why: 'only a running member knows which secrets to remove from them' });
    return [];
  }
  const vms = [...running.state.vmsOnHost(running.local.hostId)].filter(({ name }) => sees(name));
  // Take the VMs that have failed, whose latest revision is not ready, or that are building with a reported reason.
  const failed = vms.filter(
    ({ status, revision }) =>
      status.phase === 'failed' ||
      (revision !== undefined && revision.state !== 'ready') ||
      (status.phase === 'building' && status.reason !== ''),
  );
  if (failed.length > BUILDS_MAX)
    missing.push({ what: `${failed.length - BUILDS_MAX} build logs`, why: `a host adds at most ${BUILDS_MAX}` });
  const source =
    (file: string, bytes: number) =>
    ({ name }: { name: string }): Source => [file, () => endOfFile(layout.path(name, file), bytes), name];
  return [
    ...failed.slice(0, BUILDS_MAX).map(source(BUILD_LOG, BUILD_BYTES)),
    ...vms
      .filter(({ name }) => logs.includes(name))
      .slice(0, CONSOLES_MAX)
      .map(source(CONSOLE_LOG, CONSOLE_BYTES)),
  ];
}

/**
 * Truncates the log lines about a VM or rollout whose spec is unknown or hidden from the caller. The secrets in such a
 * spec are unknown too, so they could not be redacted.
 */
function truncateUnredactable(log: string, { subject, sees }: CollectOptions): string {
  const state = subject.running?.state;
  return log.replaceAll(/^.*?[ "](vm|rollout)(?:":"?|=)([\w.-]+).*/gm, (line, kind: string, name: string) => {
    const isKnown = kind === 'vm' ? state?.vm(name) !== undefined && sees(name) : state !== undefined;
    return isKnown
      ? line
      : line.replace(/([ "](?:message|error|problem|output|why|detail)(?:":|=)).*/, `$1${LEFT_OUT}`);
  });
}

async function redacted(content: unknown, redactor: Redactor): Promise<unknown> {
  if (typeof content !== 'string') return mapStrings(content, (text) => redactor.clean(text));
  let result = '';
  // Strip colour codes first, because one could split a secret.
  await inSlices(stripVTControlCharacters(content).match(/[\s\S]{1,8192}[^\n]*\n?/g) ?? [], (lines) => {
    result += redactor.clean(lines);
  });
  return result;
}

/** Collects the part. A source that fails or is late appears in `missing`. */
export async function collectPart(collection: CollectOptions): Promise<SupportPart> {
  const { subject, examination, daemon } = collection;
  const layout = new Layout({ ...subject.config.microvm, owner: undefined });
  const missing: SupportPart['missing'] = [];
  const attempt = <T>(what: string, work: () => T | Promise<T>) =>
    withDeadline(Promise.resolve().then(work), SOURCE_TIMEOUT_MS, 'it', () => undefined).catch((error: unknown) => {
      missing.push({ what, why: describeError(error) });
      return undefined;
    });
  const names = namesOf(subject, (await attempt('names of VMs', () => layout.names())) ?? []);
  const redactor = new Redactor(Object.values(names).flat());
  const config = allowedFields(collection.values, redactor);
  const learning = attempt('all logs, because their secrets are unknown', () =>
    learnSecrets(redactor, collection).then(() => true),
  );
  const sources: Source[] = [
    ['doctor.json', () => examination],
    ['versions.json', () => versions(subject)],
    ['config.json', () => config],
    ['raft.json', () => daemon?.raft ?? Promise.reject(new Error('n3xd does not answer'))],
    ['n3xd.log', async () => truncateUnredactable(await journal(subject), collection)],
    ['units.txt', () => units(subject)],
    ['processes.txt', () => processes(subject)],
    ...vmSources(collection, layout, missing),
  ];
  const reading = sources.map(async ([name, read, vm]) => {
    const content = await attempt(vm === undefined ? name : `${name} of ${vm}`, read);
    // A log is left out unless all secrets could be learned.
    const isSafe = (await learning) === true || !name.endsWith('.log');
    return content === undefined || !isSafe ? [] : [{ name, vm, content: await redacted(content, redactor) }];
  });
  await learning;
  const state = subject.running?.state;
  const exposed = state === undefined ? [] : await exposedIn(state, redactor);
  const files = (await Promise.all(reading)).flat();
  return {
    host: subject.config.name,
    files,
    exposed,
    names: { ...names, vm: names['vm']?.filter(collection.sees) ?? [] },
    missing: missing.map(({ what, why }) => ({ what, why: redactor.clean(why) })),
  };
}
