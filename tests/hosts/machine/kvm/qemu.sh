#!/bin/sh
# QEMU inside a machine with KVM. Only guests with UEFI get other arguments.
#
# OVMF on KVM's own interrupt controller ends the emulator around it (7.2 and 10.0), by an assertion in tcg_handle_interrupt.
# So these guests get QEMU's controller, and lose the features that need KVM's.
case $* in *if=pflash*)
  set -- "$@" -machine kernel-irqchip=off
  for feature in x2apic kvm-asyncpf kvm-asyncpf-int kvm-pv-eoi kvm-pv-unhalt kvm-pv-ipi kvm-pv-sched-yield; do
    set -- "$@" -global "x86_64-cpu.$feature=off"
  done
  ;;
esac
exec /usr/bin/qemu-system-x86_64 "$@"
