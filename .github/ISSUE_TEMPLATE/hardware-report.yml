name: Report from real hardware
description: Tell us what worked on your machines, and what did not. A report that everything worked is just as useful.
title: 'Hardware: '
body:
  - type: markdown
    attributes:
      value: >-
        This report is public. Read what you paste: it may have the names and addresses of your hosts and VMs.
        For a vulnerability, follow SECURITY.md instead.
  - type: textarea
    id: report
    attributes:
      label: Report of n3xctl cluster test
      description: >-
        The content of n3x-cluster-test.txt. If the test does not run, paste its error, and describe your hosts: their
        number, model, processor, memory, disks with file systems, and network.
      render: text
    validations:
      required: true
  - type: textarea
    id: versions
    attributes:
      label: Versions
      description: The output of `n3xctl version` and `nixos-version`, and the revision of n3x in your flake.lock.
      render: text
    validations:
      required: true
  - type: checkboxes
    id: worked
    attributes:
      label: What else worked
      description: Tick only what you have seen in the guest itself.
      options:
        - label: Debian or another cloud image booted, and took a login
        - label: A generated NixOS VM booted with KVM, and took a login
        - label: A failover with data, after a host lost its power
        - label: A rollout of a new NixOS configuration
        - label: PCI or USB passthrough
  - type: textarea
    id: failed
    attributes:
      label: What failed
      description: Each command with its output. `n3xctl support report.tar.gz` writes a bundle that you can read, and then attach.
  - type: textarea
    id: doctor
    attributes:
      label: Output of n3xctl doctor --all
      render: text
