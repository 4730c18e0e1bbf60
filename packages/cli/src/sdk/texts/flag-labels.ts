/** What the page calls the flags of n3xctl in messages. The forms have a table of all, which the first view does not load. */

const LABELS: Readonly<Record<string, string>> = {
  'failover restart': 'High availability',
  'max-loss': 'Maximum data loss',
};

/** The flags that messages name, shown in words. Others are those of another program, which a message quotes. */
const IN_WORDS = new Set(
  `abandon accept-loss add-net after after-timeout apart as at-most at-next-start boot bridge cancel
  carry-secrets cloud-init cluster cold cpu credentials delete-older-than device disk disk-bus disk-cache
  disk-iops disk-rate disposable emulate exclusive failover firmware flake force hardware health host
  host-access host-is-off host-loss-grace hypervisor image in-place iso keep keep-build key key-file machine
  max-unavailable microvm module mount mtu near net net-queues nic nixpkgs no-hosts no-secrets no-ssh no-start
  pool project prune publish ready ready-timeout rebuild removable remove-device remove-net remove-share
  replace reserve restart retry secret secrets select share size snapshot ssh-key stop-timeout strict switch
  system take target timeout to tpm user-data vlan volume vxlan wait withdraw-image yes`.split(/\s+/),
);

/** Takes a flag such as `--max-loss` or `--failover off`. Undefined if it is none of n3xctl. */
export function flagLabel(flag: string): string | undefined {
  const text = flag.slice(2);
  const words = `${text.charAt(0).toUpperCase()}${text.slice(1).replaceAll('-', ' ')}`;
  return LABELS[text] ?? (IN_WORDS.has(text.split(' ')[0] ?? '') ? words : undefined);
}
