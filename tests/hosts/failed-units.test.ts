/** The script with which a generated guest names its failed units, under a real systemd. */
import { UNITS_SCRIPT } from '@n3x/core/guest/boot-problems';
import { unitsReportIn } from '@n3x/core/model/vm/console-signs';
import t from 'tap';
import { until } from '../e2e/until.ts';
import { Lab } from './lab.ts';

const lab = await Lab.start({ hosts: 1 });
t.teardown(() => lab.destroy());
const n1 = lab.host('n1');

/** Each is restarted at once when it ends. */
const SERVICES = {
  'crashes-slowly': 'sleep 3; exit 1',
  'ends-cleanly': 'sleep 3',
  recovers: '[ ! -e /run/recovered ] || exec sleep infinity; touch /run/recovered; exit 1',
};

await t.test('it names what has failed or keeps failing, and nothing else', async (t) => {
  await n1.write({ 'run-units.sh': UNITS_SCRIPT.replace('>/dev/console', '>>/run/console') });
  await n1.must(['sh', '-ec', 'systemctl reset-failed; touch /run/console; systemd-run --unit=broken false']);
  for (const [name, script] of Object.entries(SERVICES))
    await n1.must(['systemd-run', `--unit=${name}`, '--property=Restart=always', 'sh', '-c', script]);
  await n1.must(['systemd-run', 'bash', '-eo', 'pipefail', '/run-units.sh']);
  const report = await until('the first list', 240_000, async () =>
    unitsReportIn(await n1.must(['cat', '/run/console'])),
  );
  t.same(report.failed, ['broken.service', 'crashes-slowly.service']);
});
