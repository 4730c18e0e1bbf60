/**
 * The units that microvm.nix's host module gives a NixOS host, in our own words: same names, kinds, order, conditions, users,
 * restarts and time limits. `run.ts units` holds them against the module's own where its source is there.
 */

/** Where the VMs are. */
export const STATE_DIRECTORY = '/var/lib/microvms';

const OF_VM = `${STATE_DIRECTORY}/%i`;

/** A unit that has its say before the VM's own starts, and goes down with it. */
function helper(what: string, condition: string | undefined, after: readonly string[], service: string): string {
  return `[Unit]
Description=${what} of microVM %i
PartOf=microvm@%i.service
Before=microvm@%i.service
${after.map((unit) => `After=${unit}\n`).join('')}${condition === undefined ? '' : `ConditionPathExists=${OF_VM}/current/bin/${condition}\n`}
[Service]
X-RestartIfChanged=false
${service}`;
}

/** Sets something up as root, and takes it down again. */
function upAndDown(program: string, down: string | undefined): string {
  return `Type=oneshot
RemainAfterExit=yes
ExecStart=${OF_VM}/current/bin/${program}
${down === undefined ? '' : `ExecStop=${OF_VM}/booted/bin/${down}\n`}`;
}

const SET_BOOTED = 'microvm-set-booted@%i.service';
const HELPERS = ['tap-interfaces', 'macvtap-interfaces', 'pci-devices', 'virtiofsd', 'set-booted'];

/** Text of each unit file, by its name. */
export const MICROVM_UNITS: Readonly<Record<string, string>> = {
  'microvm-tap-interfaces@.service': helper(
    'Taps',
    'tap-up',
    ['network.target', SET_BOOTED],
    upAndDown('tap-up', 'tap-down'),
  ),
  'microvm-macvtap-interfaces@.service': helper(
    'Macvtaps',
    'macvtap-up',
    [SET_BOOTED],
    upAndDown('macvtap-up', 'macvtap-down'),
  ),
  'microvm-pci-devices@.service': helper('Devices', 'pci-setup', [], upAndDown('pci-setup', undefined)),
  'microvm-virtiofsd@.service': helper(
    'Shared directories',
    'virtiofsd-run',
    ['local-fs.target', SET_BOOTED],
    `Type=notify
NotifyAccess=all
WorkingDirectory=${OF_VM}
ExecStart=${OF_VM}/current/bin/virtiofsd-run
Restart=always
RestartSec=5s
KillMode=mixed
PrivateTmp=yes
LimitNOFILE=1048576
`,
  ),
  'microvm-set-booted@.service': helper(
    'Note of the runner',
    undefined,
    [],
    `Type=oneshot
RemainAfterExit=yes
User=microvm
Group=kvm
WorkingDirectory=${OF_VM}
ExecStart=/bin/sh -ec 'rm -f booted; ln -s "$(readlink current)" booted'
ExecStop=/usr/bin/rm booted
`,
  ),
  'microvm@.service': `[Unit]
Description=MicroVM %i
ConditionPathExists=${OF_VM}/current/bin/microvm-run
After=network.target systemd-modules-load.service
${HELPERS.map((name) => `Requires=microvm-${name}@%i.service\nAfter=microvm-${name}@%i.service\n`).join('')}
[Service]
X-RestartIfChanged=false
Type=simple
NotifyAccess=all
User=microvm
Group=kvm
WorkingDirectory=${OF_VM}
ExecStart=${OF_VM}/current/bin/microvm-run
ExecStartPost=+/bin/sh -c 'tell=${OF_VM}/current/bin/microvm-register; test ! -x "$$tell" || exec "$$tell" $MAINPID'
ExecStop=${OF_VM}/booted/bin/microvm-shutdown
ExecStopPost=+/bin/sh -c 'tell=${OF_VM}/current/bin/microvm-unregister; test ! -x "$$tell" || exec "$$tell"'
Restart=always
RestartSec=5s
TimeoutSec=150
SyslogIdentifier=microvm@%i
LimitNOFILE=1048576
LimitMEMLOCK=infinity
`,
  'microvms.target': `[Unit]
Description=MicroVMs that start with this host

[Install]
WantedBy=multi-user.target
`,
};
