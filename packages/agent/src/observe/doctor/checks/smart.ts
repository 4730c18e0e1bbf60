/** The check of the disks' own health data. */
import { DiskHealth, type DiskState } from '../../../drivers/smart/disk-health.ts';
import { countsText, troubleOf } from '../../../drivers/smart/records.ts';
import { bad, type CheckResult, ok, some, unknown, warn } from '../survey/check-result.ts';
import type { Check } from '../survey/survey.ts';

/** Time limit in ms for smartctl. It is shorter than doctor's limit for a check, so one hanging disk does not hide the others. */
const SMARTCTL_TIMEOUT_MS = 5_000;

/** Returns a disk's problem, or the reason why its health is unknown. Empty if there is neither. */
function problemsOf({ name, report, record }: DiskState): CheckResult[] {
  const remedy = `smartctl --xall /dev/${name}`;
  const trouble = record && troubleOf(name, record);
  if (trouble !== undefined) return [(trouble.isFailing ? bad : warn)(trouble.message, remedy)];
  if (report.type === 'late')
    return [unknown(`disk ${name} has not answered within ${SMARTCTL_TIMEOUT_MS / 1000} s`, 'journalctl -k -n 30')];
  if (report.type !== 'unreadable') return [];
  return [unknown(`the health of disk ${name} is not known: ${report.reason}`, `sudo ${remedy}`)];
}

function summaryOf(disks: readonly DiskState[]): string {
  const names = (type: DiskState['report']['type']) =>
    disks.flatMap(({ name, report, record }) => {
      const counts = record === undefined ? '' : countsText(record);
      return report.type === type ? name + (counts && ` (${counts}, none new for a week)`) : [];
    });
  const groups = {
    healthy: names('health'),
    'in standby, so not checked': names('asleep'),
    'without SMART': names('none'),
  };
  return Object.entries(groups)
    .flatMap(([title, all]) => (all.length === 0 ? [] : `${title}: ${some(all)}`))
    .join('; ');
}

const diskHealth: Check = async (survey) => {
  const { subject } = survey;
  const found = await (subject.running?.disks ?? new DiskHealth(subject)).survey(SMARTCTL_TIMEOUT_MS);
  if ('lacksSmartctl' in found) {
    const remedy = survey.change('/etc/os-release', 'apt-get install smartmontools');
    return [
      unknown('smartctl is missing, so n3x cannot warn of a failing disk: add smartmontools to the host', remedy),
    ];
  }
  return found.disks.length === 0 ? [] : [ok(summaryOf(found.disks)), ...found.disks.flatMap(problemsOf)];
};

/** The checks by id. */
export const SMART_CHECKS = { 'disk-health': diskHealth };
