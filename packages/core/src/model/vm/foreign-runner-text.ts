/** Returns the message for a VM with `status.foreignRunner`, as a clause to follow the VM's name. */
export function foreignRunnerText(name: string): string {
  return `has a runner that n3x did not build, as after \`microvm -u\`, and another host would start the earlier build: run \`n3xctl vm update ${name} --rebuild\``;
}
