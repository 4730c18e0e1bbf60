/** Follows the name of a VM with `status.foreignRunner`. */
export function foreignRunnerText(name: string): string {
  return `has a runner that n3x did not build, as after \`microvm -u\`, and another host would start the earlier build: run \`n3xctl vm update ${name} --rebuild\``;
}
