/**
 * Shell lines for a guest's boot hook. They remove an earlier identity, which cloud-init leaves on the guest's disk.
 */

/**
 * Returns a shell line that sets the machine id only once, so the user may choose another later. A fresh image already
 * has this id from the firmware. The line restarts journald, because the journal is filed under the machine id.
 */
export function setMachineIdLine(id: string): string {
  const write = `for file in /etc/machine-id /var/lib/dbus/machine-id; do [ ! -f $file ] || echo ${id} >$file; done`;
  const change = `${write}; sync; systemctl --no-block try-restart systemd-journald`;
  const markerFile = '/var/lib/cloud/n3x-machine-id';
  return `grep -qs ${id} ${markerFile} || { grep -qs ${id} /etc/machine-id || { ${change}; }; echo ${id} >${markerFile}; }`;
}

/**
 * Shell code that takes earlier host names out of /etc/hosts, where they would hide the VMs that have them now.
 * cloud-init only adds lines: a loopback address and the name twice. It adds the line for the present name after the
 * hook.
 */
export const FORGET_OLD_HOST_NAMES = [
  `former='NF == 3 && $1 ~ /^127[.]0[.][01][.]1$/ && $2 == $3 && $2 != "localhost" && $2 != name { print NR "d" }'`,
  `lines=$(awk -v name="$(uname -n)" "$former" /etc/hosts)`,
  '[ -z "$lines" ] || sed -i -e "$lines" /etc/hosts',
].join('\n');
