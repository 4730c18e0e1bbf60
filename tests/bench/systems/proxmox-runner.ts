/**
 * A plain QEMU with the options that qemu-server 9.2.6 gives a Linux guest by default (its src/test/cfg2cmd). As in n3x's
 * runner, the CPU is the host's, and the disks are raw files on virtio-blk with `iothread=1`.
 */
import type { Files } from '../../hosts/host-root.ts';

function disk(name: string, slot: string, bootIndex: number): string[] {
  const common = 'cache.direct=on,detect-zeroes=on,discard=ignore';
  return [
    `-object iothread,id=thread-${name} -object throttle-group,id=limits-${name}`,
    `-blockdev file,node-name=file-${name},filename=${name}.img,aio=io_uring,${common}`,
    `-blockdev raw,node-name=raw-${name},file=file-${name},${common}`,
    `-blockdev throttle,node-name=${name},file=raw-${name},throttle-group=limits-${name},detect-zeroes=on`,
    `-device virtio-blk-pci,drive=${name},addr=${slot},iothread=thread-${name},write-cache=on,bootindex=${bootIndex}`,
  ];
}

/** Scripts in the layout of a runner, for a guest with one processor, 256 MiB, the disks `root` and `data`, and this tap. */
export function proxmoxRunner(tap: string): Files {
  const options = [
    '-accel kvm -machine pc,hpet=off -cpu host,+kvm_pv_eoi,+kvm_pv_unhalt -smp 1 -m 256 -nodefaults',
    '-serial stdio -vnc unix:vnc.sock -qmp unix:qmp.sock,server=on,wait=off',
    '-device pci-bridge,chassis_nr=1,addr=0x1e -device pci-bridge,chassis_nr=2,addr=0x1f -device vmgenid',
    '-device piix3-usb-uhci,addr=0x1.0x2 -device usb-tablet -device VGA,addr=0x2',
    '-device virtio-balloon-pci,addr=0x3,free-page-reporting=on',
    ...disk('root', '0xa', 100),
    ...disk('data', '0xb', 101),
    `-netdev tap,id=net0,ifname=${tap},script=no,downscript=no,vhost=on`,
    '-device virtio-net-pci,netdev=net0,addr=0x12,rx_queue_size=1024,tx_queue_size=256,host_mtu=1500,romfile=',
  ];
  return {
    'bin/tap-up': `ip tuntap add name ${tap} mode tap user microvm vnet_hdr; ip link set ${tap} up\n`,
    'bin/microvm-run': `exec qemu-system-x86_64 ${options.join(' ')}\n`,
  };
}
