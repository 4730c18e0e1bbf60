import t from 'tap';
import {
  crashIn,
  FAILED_UNITS_MAX,
  showsEmergency,
  showsPowerOff,
  showsRestart,
  UNITS_MARK,
  unitsReportIn,
} from './console-signs.ts';

t.test('the newest whole report about units counts, with valid names only', async (t) => {
  const begun = `${UNITS_MARK} not known yet\r\n`;
  t.equal(unitsReportIn('web login: '), undefined);
  t.same(unitsReportIn(`${begun}${UNITS_MARK} [a.ser`), { failed: [], isComplete: false });
  t.same(unitsReportIn(`${begun}web login: ${UNITS_MARK} []\r\n`), { failed: [], isComplete: true });
  t.same(unitsReportIn(`${UNITS_MARK} [a@1.service \u001bc b\\x2dc.mount]`)?.failed, ['a@1.service', 'b\\x2dc.mount']);
  t.equal(unitsReportIn(`${UNITS_MARK} [${'a.service '.repeat(99)}]`)?.failed.length, FAILED_UNITS_MAX);
});

t.test('emergency mode lasts until a login or a reboot', async (t) => {
  for (const text of ['You are in emergency mode. After', '\r\nAn error occurred in stage 1 of the boot process,']) {
    t.ok(showsEmergency(`${text}\r\nsulogin: no tty`));
    t.notOk(showsEmergency(`${text}\r\nweb login: `));
    t.notOk(showsEmergency(`${text}\r\n[ 9.1] reboot: Restarting system\r\n`));
  }
});

t.test('a displayed log is neither a crash nor the end', async (t) => {
  const panic = '[ 3.5] Kernel panic - not syncing: sysrq triggered crash\r\n';
  const halt = '[ 9.1] reboot: System halted\r\n';
  t.equal(crashIn(panic), 'reset-by-panic');
  t.equal(crashIn('Watchdog triggered: 21 seconds since last ping\n'), 'reset-by-watchdog');
  t.equal(crashIn(panic + halt), undefined);
  t.ok(showsPowerOff(halt));
  const restart = '[ 9.1] reboot: Restarting system\r\n';
  t.same([halt + restart, restart + halt, ''].map(showsRestart), [true, false, false]);
  t.notOk(showsPowerOff(`${halt}# `));
  t.notOk(showsPowerOff('Jan 03 web kernel: reboot: System halted\r\n'));
});
