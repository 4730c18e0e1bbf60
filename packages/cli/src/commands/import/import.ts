/** `vm import` for a VM of Proxmox, libvirt or Incus. */
import { parse } from 'node:path';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { vmNameSchema } from '@n3x/core/model/vm/vm-name';
import type { Context } from '../../invocation/context.ts';
import { CommandFailure } from '../../output/error-report.ts';
import { renderFields } from '../../output/table.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';
import type { MANAGERS } from '../../sdk/requests/choices.ts';
import { vmNameIn } from '../../sdk/requests/project-name.ts';
import { formatMemory } from '../../sdk/texts/memory.ts';
import { printable } from '../../sdk/texts/printable.ts';
import { inputName } from '../../terminal/text-input.ts';
import type { ByteReader } from './byte-reader.ts';
import { findContents } from './contents.ts';
import type { Findings, ForeignVm } from './foreign-vm.ts';
import { addressNotes, type Plan, planImport, toValidName } from './plan.ts';
import { readOriginal } from './read.ts';
import { chooseHost, ensureNameFree, transfer } from './transfer.ts';

/** The flags of `vm import` that apply to another manager's VM. */
export interface ImportFlags {
  readonly as?: string;
  /** The host for the VM. */
  readonly to?: string;
  readonly pool?: string;
  /** Refuse the import if anything would be changed or dropped. */
  readonly strict?: true;
  readonly dryRun?: true;
  readonly from?: (typeof MANAGERS)[number];
  readonly disk?: readonly string[];
  readonly net?: readonly string[];
  readonly newMacs?: true;
  /** Whether the user gave `--start`. The option `start` cannot tell, because it is true by default. */
  readonly asksForStart?: true;
}

/**
 * Chooses the VM's name: from `--as`, else from the configuration, else from the file name. Throws `UsageError` if it
 * is invalid.
 */
function nameOf(context: Context, { name: own }: ForeignVm, file: string, { as }: ImportFlags): string {
  if (!(as ?? own) && file === '-') throw new UsageError('the configuration has no name for the VM: add --as NAME');
  const name = vmNameIn(context.project, as ?? toValidName(own || parse(file).name, 'vm'));
  const [issue] = vmNameSchema.safeParse(name).error?.issues ?? [];
  if (issue !== undefined) throw new UsageError(`the VM cannot be named "${name}": ${issue.message}. Use --as NAME`);
  return name;
}

/** Renders the plan for the user: the new VM's hardware, and what is kept, changed and dropped. */
function planText(
  title: string,
  { spec, contents, excluded, annotations, isProtected }: Plan,
  { changed, dropped }: Findings,
): string {
  const { volumes, interfaces, boot } = spec.source;
  const rows = {
    VM: [title],
    Machine: [
      `${spec.vcpu} vCPU, ${formatMemory(spec.memoryMib ?? 0)}, ${boot.machine}, firmware ${boot.firmware}, os ${boot.os}, boots from ${boot.order[0]}`,
    ],
    CPU: spec.cpu === undefined ? [] : [spec.cpu],
    Volume: volumes.map(({ name, sizeMib, bus }) => {
      const from = contents.get(name)?.shown;
      return `${name}, ${formatMemory(sizeMib)}${bus ? ` on ${bus}` : ''}, ${from ? `from ${from}` : 'new'}${excluded.includes(name) ? ', excluded from backups' : ''}`;
    }),
    Interface: interfaces.map(({ mac }) => `${boot.nic}, ${mac ?? 'with a new MAC'}`),
    Label: Object.entries(spec.labels ?? {}).map((pair) => pair.join('=')),
    Kept: [
      ...(annotations['notes'] ? ['its description, as notes'] : []),
      ...(isProtected ? ['its protection against deletion'] : []),
    ],
    Changed: changed,
    Dropped: dropped,
  };
  return renderFields(
    Object.entries(rows).flatMap(([head, texts]) => texts.map((text) => [head, printable(text)] as const)),
  );
}

/** Throws `CommandFailure` if there are any problems, and lists them all. */
function refuseProblems(file: string, found: readonly string[]): void {
  if (found.length === 0) return;
  const problems = found.map(printable);
  const why = problems.length > 1 ? `solve these ${problems.length} problems first` : problems.join();
  const log = problems.length > 1 ? problems.join('\n') : '';
  throw new CommandFailure(ERROR_CODES.invalid, `cannot import ${inputName(file)}: ${why}`, {
    log,
    details: { problems },
  });
}

/** Starts the imported VM. If that is refused, the error says that the import itself is complete. */
function start(context: Context, name: string) {
  return context.call('startVm', { params: { name } }).catch((error: unknown) => {
    if (!(error instanceof N3xError)) throw error;
    throw new CommandFailure(error.code, error.message, {
      hint: `the import is complete: n3xctl vm start ${name}`,
      cause: error,
    });
  });
}

/** Lists the cluster's networks. Returns none if the VM is on no network, or if the user may not list them. */
async function networksFor(context: Context, { spec }: Plan) {
  if (!spec.source.interfaces.some((one) => 'network' in one)) return [];
  try {
    return (await context.call('listNetworks')).items;
  } catch (error) {
    if (error instanceof N3xError && error.code === 'N3X_FORBIDDEN') return [];
    throw error;
  }
}

/**
 * Chooses the host. If the cluster refuses the VM's CPU model, falls back to the default CPU, unless `--strict` is set.
 */
async function chooseHostAndCpu(context: Context, name: string, plan: Plan, { to, strict }: ImportFlags) {
  const { cpu, ...spec } = plan.spec;
  try {
    return { ...(await chooseHost(context, name, plan, to)), spec: plan.spec };
  } catch (error) {
    const isRefused =
      error instanceof N3xError && (error.code === ERROR_CODES.invalid || error.code === ERROR_CODES.refused);
    if (cpu === undefined || strict || !isRefused) throw error;
    const { host, notes } = await chooseHost(context, name, { ...plan, spec }, to);
    return {
      host,
      spec,
      notes: [...notes, `${host} cannot give it the CPU ${printable(cpu)}, so it gets the default one`],
    };
  }
}

/**
 * Imports the VM that `file` describes. `reader` has the content of `file`. Nothing is uploaded until the plan has been
 * shown and the cluster has accepted it.
 */
export async function importForeign(
  context: Context,
  reader: ByteReader,
  file: string,
  flags: ImportFlags,
): Promise<void> {
  const original = await readOriginal(reader, file, flags.from);
  const name = nameOf(context, original.vm, file, flags);
  const findings: Findings = { dropped: [], changed: [], notes: [], problems: [] };
  const contents = await findContents(original, flags.disk ?? [], context.terminal.cwd, findings);
  const plan = planImport(original.vm, contents, flags, findings);
  const { dropped, changed, notes, problems } = findings;
  const differences = [...changed, ...dropped.map((one) => `n3x drops ${one}`)];
  if (flags.strict && problems.length === 0)
    problems.push(...differences.map((one) => `${one} (allowed without --strict)`));
  refuseProblems(file, problems);
  notes.push(...addressNotes(plan, await networksFor(context, plan)));
  if (!context.structured && !context.quiet) context.write(planText(`${name}, from ${original.from}`, plan, findings));
  context.warn([...(context.quiet ? differences : []), ...notes].map(printable));
  // Remove the leftovers of earlier attempts, and check that no VM has the name.
  await ensureNameFree(context, name, flags.dryRun === true);
  const { host, notes: more, spec } = await chooseHostAndCpu(context, name, plan, flags);
  context.warn(more);
  const summary = { name, from: original.from, host, dropped, changes: changed, notes: [...notes, ...more] };
  if (flags.dryRun) {
    const text = () => `vm ${name}: would be imported on ${host}; nothing was changed\n`;
    return await context.show({ ...summary, spec }, { names: [name], text });
  }
  // `transfer` uploads the data and creates the VM, stopped. Its notes name the settings that the cluster refused.
  const { vm: stopped, notes: lacking } = await transfer(context, name, { ...plan, spec }, host);
  context.warn(lacking);
  summary.notes.push(...lacking);
  const { vm } = flags.asksForStart ? await start(context, name) : { vm: stopped };
  const next = flags.asksForStart ? 'starts' : `stays stopped; when the original is off: n3xctl vm start ${name}`;
  const text = () => `vm ${name}: imported${vm.hostName === null ? '' : ` on ${vm.hostName}`}, and ${next}\n`;
  await context.show({ ...summary, vm }, { names: [name], text });
}
