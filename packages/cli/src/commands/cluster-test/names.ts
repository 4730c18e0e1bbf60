/** The names of what a cluster test creates. Its clean-up deletes nothing with another name. */

/** Its project, and its lock. */
export const TEST_PROJECT = 'n3x-test';
/** The annotation by which a test knows that the project is its own. */
export const PROJECT_MARK = 'n3x/cluster-test';
/** The image of its guests, within the project. */
export const TEST_IMAGE = 'guest';

/** The name of its VM with this number. */
export function testVmName(number: number): string {
  return `${TEST_PROJECT}.guest-${number}`;
}

/** Whether a VM has such a name. */
export function isTestVm(name: string | null): boolean {
  return new RegExp(`^${TEST_PROJECT}\\.guest-\\d+$`).test(name ?? '');
}
