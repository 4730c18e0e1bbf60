/** n3x's runner boots an image with KVM, on each kind of machine. */
import t from 'tap';
import { BareMachine, machineOf, runnerOf } from './bare-machine.ts';
import { SLOW_MS } from './shell.ts';

/** The name of the first hypervisor in CPUID, at leaf 0x40000000. */
const HYPERVISOR = `dd if=/dev/cpu/0/cpuid bs=16 skip=${0x40000000 / 16} count=1 status=none | tail -c 12 | tr -d '\\0'`;
const timeout = 2 * SLOW_MS;
t.setTimeout(3 * timeout);
const bare = await BareMachine.start();
t.teardown(() => bare.lab.destroy());

for (const firmware of ['bios', 'uefi']) {
  await t.test(`an image boots with ${firmware}, and obeys the power button`, { timeout }, async (t) => {
    const guest = await bare.boot(firmware, runnerOf(machineOf(firmware, { boot: { firmware } })));
    t.equal(await guest.ask(HYPERVISOR), 'KVMKVMKVM');
    t.equal(await guest.ask('[ -e /sys/firmware/efi ] && echo uefi || echo bios'), firmware);
    t.equal(await guest.ask('cat /data/boots'), '1');
    t.notMatch(guest.output, /qemu-system(?!.*(local APIC|kernel-irqchip))/, 'QEMU warns only of what the lab adds');
    await bare.sh(`cd /srv/${firmware}; sh bin/microvm-shutdown`);
    await guest.prints(/power button pressed/);
    await bare.remove(firmware);
  });
}

// With BIOS, because the enlightenments need the interrupt controller that `qemu.sh` takes from guests with UEFI.
await t.test('the machine for Windows boots from SATA, with Hyper-V and a TPM', { timeout }, async (t) => {
  const boot = { os: 'windows', tpm: true, diskBus: 'sata', nic: 'e1000e' };
  const guest = await bare.boot('windows', runnerOf(machineOf('windows', { boot, hasTap: true })));
  t.equal(await guest.ask(HYPERVISOR), 'Microsoft Hv');
  t.equal(await guest.ask('cat /sys/class/tpm/tpm0/tpm_version_major'), '2');
  t.match(await guest.ask('cut -f 2 /proc/bus/pci/devices'), /^808610d3$/m, 'the card is an e1000e');
  t.notMatch(guest.output, /qemu-system/, 'QEMU has no warning');
});
