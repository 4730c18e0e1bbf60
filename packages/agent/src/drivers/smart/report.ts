/**
 * Turns the output of `smartctl --json` into findings about a disk's health. Sources: smartctl(8), and the printing
 * code of smartmontools 7.3 and later.
 */
import { z } from 'zod';
import { cleanHardwareText } from '../host/disks.ts';

/**
 * The exit codes that n3x passes to `--nocheck`: for a disk in standby, and for one that cannot tell whether it is.
 * Each combines the bit for a wrong command line with another bit, which smartctl never does by itself.
 */
export const EXIT = { asleep: 3, sleepUnknown: 5 } as const;
/** The bit of the exit code for a wrong command line, or for an unknown type of device. */
const UNKNOWN_TYPE_BIT = 1;
/** The bit for a command that the disk has not answered. */
const FAILED_COMMAND_BIT = 4;
/** An SSD is degraded from this share of its rated writes on, in percent. */
const WORN_PERCENT = 90;

/** The parts of a report. Each comes from its own command to the disk, which may fail alone. */
export const SECTIONS = ['status', 'attributes', 'defects', 'wear', 'tests'] as const;

/** What a disk says about itself. */
export interface Health {
  readonly serial: string;
  readonly model: string;
  /** Only the sections for which the disk has answered. */
  readonly sections: Partial<Record<(typeof SECTIONS)[number], Findings>>;
}

/** The findings of one section. In a message, each text follows the name of the disk. */
export interface Findings {
  /** Why it loses data, or expects to. */
  readonly failing: readonly string[];
  /** Wear and heat. */
  readonly degraded: readonly string[];
  /** Counters of damage that the disk has dealt with, by name. They never fall. */
  readonly counts: Readonly<Record<string, number>>;
}

/** The result of one run. `none`: the disk has no SMART, or its USB bridge does not pass that on. */
export type Report =
  | { readonly type: 'health'; readonly health: Health }
  | { readonly type: 'asleep' }
  | { readonly type: 'none' }
  | { readonly type: 'unreadable'; readonly reason: string };

/** Makes a field optional, and ignores it if it has an unexpected form. So one bad part does not hide the others. */
const maybe = <T extends z.ZodType>(schema: T) => schema.optional().catch(undefined);
const optionalNumber = maybe(z.number());
const coded = z.object({ value: z.number() });
const scsiTestSchema = z.object({ code: coded, result: coded });

const outputSchema = z.looseObject({
  smartctl: z.object({ exit_status: z.int(), messages: maybe(z.array(z.object({ string: z.string() }))) }),
  serial_number: maybe(z.string()),
  model_name: maybe(z.string()),
  scsi_model_name: maybe(z.string()),
  smart_support: maybe(z.object({ available: z.boolean(), enabled: maybe(z.boolean()) })),
  smart_status: maybe(z.object({ passed: z.boolean() })),
  ata_smart_attributes: maybe(
    z.object({
      table: z.array(
        z.object({
          id: z.int(),
          name: z.string(),
          when_failed: maybe(z.string()),
          raw: z.object({ string: z.string() }),
        }),
      ),
    }),
  ),
  ata_smart_self_test_log: maybe(
    z.object({ standard: z.object({ error_count_total: optionalNumber, error_count_outdated: optionalNumber }) }),
  ),
  nvme_smart_health_information_log: maybe(
    z.object({
      critical_warning: z.int(),
      available_spare: optionalNumber,
      available_spare_threshold: optionalNumber,
      percentage_used: optionalNumber,
      media_errors: optionalNumber,
    }),
  ),
  nvme_self_test_log: maybe(
    z.object({ table: z.array(z.object({ self_test_code: coded, self_test_result: coded }).nullable()).optional() }),
  ),
  scsi_grown_defect_list: optionalNumber,
  scsi_percentage_used_endurance_indicator: optionalNumber,
});
type Output = z.infer<typeof outputSchema>;

/** The bits of NVMe's critical warning. */
const SPARE_BIT = 0x01;
const TEMPERATURE_BIT = 0x02;
const CRITICAL_WARNINGS: readonly (readonly [bit: number, text: string])[] = [
  [SPARE_BIT, 'has too few spare blocks'],
  [0x04, 'is no longer reliable'],
  [0x08, 'has become read-only'],
  [0x10, 'has lost its protection against power cuts'],
  [0xe0, 'has a critical warning'],
];

/** The count of an ATA attribute. Some vendors use its id for something else, and smartctl then gives it another name. */
function attributeCount({ ata_smart_attributes: all }: Output, id: number, name: RegExp): number {
  const found = all?.table.find((one) => one.id === id && name.test(one.name));
  // The whole raw value may have further counters in its upper bytes.
  return Number(/^\d+/.exec(found?.raw.string ?? '')?.[0] ?? 0);
}

/** Whether a self-test has failed, and no long one has passed since. */
function hasFailedTest(output: Output): boolean {
  const { error_count_total: all = 0, error_count_outdated: outdated = 0 } =
    output.ata_smart_self_test_log?.standard ?? {};
  // In the NVMe log, results 5 to 7 are failures, 0 is a pass, and code 2 is the long test.
  const nvme = (output.nvme_self_test_log?.table ?? []).flatMap((test) => {
    const result = test?.self_test_result.value ?? -1;
    return { hasFailed: result >= 5 && result <= 7, clears: result === 0 && test?.self_test_code.value === 2 };
  });
  // The SCSI log has 20 entries. Results 4 to 7 are failures, 0 is a pass, and codes 2 and 6 are long tests.
  const scsi = Array.from({ length: 20 }, (_, at) => {
    const { code, result } = scsiTestSchema.safeParse(output[`scsi_self_test_${at}`]).data ?? {};
    const value = result?.value ?? -1;
    return { hasFailed: value >= 4 && value <= 7, clears: value === 0 && (code?.value === 2 || code?.value === 6) };
  });
  // For ATA, smartctl counts the failures that a later long test has outdated. The other two logs begin with the newest
  // test, so the first failure or passed long test decides.
  return all > outdated || [...nvme, ...scsi].find((test) => test.hasFailed || test.clears)?.hasFailed === true;
}

/** Leaves out the texts that do not apply, and the counts of 0. */
function findings(
  failing: (string | false)[],
  degraded: (string | false)[] = [],
  counts: Findings['counts'] = {},
): Findings {
  return {
    failing: failing.filter((text) => text !== false),
    degraded: degraded.filter((text) => text !== false),
    counts: Object.fromEntries(Object.entries(counts).filter(([, count]) => count > 0)),
  };
}

function wearText(used = 0): string | false {
  return used >= WORN_PERCENT && `has used ${used} % of its rated writes`;
}

function nvmeFindings(log: NonNullable<Output['nvme_smart_health_information_log']>): Findings {
  const lacksSpare = (log.available_spare ?? 100) < (log.available_spare_threshold ?? 0);
  const bits = log.critical_warning | (lacksSpare ? SPARE_BIT : 0);
  return findings(
    CRITICAL_WARNINGS.map(([bit, text]) => (bits & bit) !== 0 && text),
    [(bits & TEMPERATURE_BIT) !== 0 && 'is too hot or too cold', wearText(log.percentage_used)],
    { 'media errors': log.media_errors ?? 0 },
  );
}

function attributeFindings(output: Output): Findings {
  const pending = attributeCount(output, 197, /Pending_Sector/);
  const belowLimit = output.ata_smart_attributes?.table.filter((one) => one.when_failed === 'now') ?? [];
  return findings(
    [pending > 0 && `cannot read ${pending} pending sector${pending === 1 ? '' : 's'}`],
    belowLimit.slice(0, 2).map(({ name }) => `has reached the limit of ${cleanHardwareText(name).slice(0, 32)}`),
    {
      'reallocated sectors': attributeCount(output, 5, /Realloc|Retired|Bad_Bl/),
      'uncorrectable sectors': attributeCount(output, 198, /^Offline_Unc/),
    },
  );
}

function healthOf(output: Output): Health {
  const { nvme_smart_health_information_log: nvme, smart_status: status } = output;
  const { scsi_grown_defect_list: defects, scsi_percentage_used_endurance_indicator: used } = output;
  const tests = output.ata_smart_self_test_log ?? output.nvme_self_test_log ?? output['scsi_self_test_0'];
  // If the disk does not answer its health check, smartctl guesses "passed" from its attributes.
  const isGuess = status?.passed === true && (output.smartctl.exit_status & FAILED_COMMAND_BIT) !== 0;
  const sections: Health['sections'] = {};
  // For NVMe, smartctl's verdict only repeats the critical warning bits. Those include heat, which is not a failure.
  if (nvme !== undefined) sections.status = nvmeFindings(nvme);
  else if (status !== undefined && !isGuess)
    sections.status = findings([!status.passed && 'fails its own health check']);
  if (output.ata_smart_attributes !== undefined) sections.attributes = attributeFindings(output);
  if (defects !== undefined) sections.defects = findings([], [], { 'reallocated sectors': defects });
  if (used !== undefined) sections.wear = findings([], [wearText(used)]);
  if (tests !== undefined) sections.tests = findings([hasFailedTest(output) && 'has failed a self-test']);
  return {
    serial: cleanHardwareText(output.serial_number ?? '').slice(0, 64),
    model: cleanHardwareText(output.model_name ?? output.scsi_model_name ?? '').slice(0, 64),
    sections,
  };
}

function parseOutput(text: string): Output | undefined {
  try {
    return outputSchema.parse(JSON.parse(text));
  } catch {
    // The caller says that there is no report.
    return undefined;
  }
}

/** Parses the standard output of one run. Returns undefined if it is not a report of smartctl. */
export function reportOf(text: string, isUsb: boolean): Report | undefined {
  const output = parseOutput(text);
  if (output === undefined) return undefined;
  const { exit_status: code, messages = [] } = output.smartctl;
  if (code === EXIT.asleep) return { type: 'asleep' };
  if (code === EXIT.sleepUnknown) return { type: 'unreadable', reason: 'it does not report whether it is in standby' };
  // The other exit bits are also set for old errors and for commands that a healthy disk lacks, so only the data
  // decides.
  if ((output.smart_status ?? output.ata_smart_attributes ?? output.nvme_smart_health_information_log) !== undefined)
    return { type: 'health', health: healthOf(output) };
  const { available = true, enabled = true } = output.smart_support ?? {};
  if (available && !enabled) return { type: 'unreadable', reason: 'its SMART is switched off' };
  // A USB bridge passes no SMART on if smartctl does not know its type, or has opened it and got no data. The report
  // has a `device` only if smartctl could open it.
  const isBridgeMute = isUsb && ((code & UNKNOWN_TYPE_BIT) !== 0 || output['device'] !== undefined);
  if (!available || isBridgeMute || code === 0) return { type: 'none' };
  return {
    type: 'unreadable',
    reason: cleanHardwareText(messages[0]?.string ?? `smartctl has ended with code ${code}`),
  };
}
