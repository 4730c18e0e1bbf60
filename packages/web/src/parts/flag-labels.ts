/** What the page calls the flags of n3xctl in messages. The forms have a table of all, which the first view does not load. */

const LABELS: Readonly<Record<string, string>> = {
  'failover restart': 'High availability',
  'max-loss': 'Maximum data loss',
};

/** These are shown in words, also where a message quotes another program's flag of the same name. */
const IN_WORDS = new Set(
  `failover after cloud-init disposable emulate firmware host-access hypervisor ready restart secret ssh-key stop-timeout
  abandon accept-loss add-net as at-next-start boot bridge cancel cluster credentials disk exclusive force host host-is-off image
  in-place iso keep keep-build key key-file max-unavailable mount mtu no-ssh no-start pool publish rebuild remove-device remove-net
  remove-share replace retry select size take target to user-data vlan volume vxlan`.split(/\s+/),
);

/** Takes a flag such as `--max-loss` or `--failover off`. Undefined if it is none of n3xctl. */
export function flagLabel(flag: string): string | undefined {
  const text = flag.slice(2);
  const words = `${text.charAt(0).toUpperCase()}${text.slice(1).replaceAll('-', ' ')}`;
  return LABELS[text] ?? (IN_WORDS.has(text.split(' ')[0] ?? '') ? words : undefined);
}
