/** The names of what a cluster test creates. Its clean-up deletes nothing with another name. */

/** Its project, and its lock. */
export const TEST_PROJECT = 'n3x-test';
/** The annotation by which a test knows that the project is its own. */
export const PROJECT_MARK = 'n3x/cluster-test';

/** The name of its VM or image with this number, within the project. */
export function localTestName(number: number): string {
  return `guest-${number}`;
}

/** The same with the project. */
export function testName(number: number): string {
  return `${TEST_PROJECT}.${localTestName(number)}`;
}

/** The number in such a name. 0 for any other name. */
export function testNumber(name: string | null | undefined): number {
  return Number(new RegExp(`^${TEST_PROJECT}\\.guest-(\\d{1,9})$`).exec(name ?? '')?.[1] ?? 0);
}

/** Whether a VM or an image has such a name. */
export function isTestName(name: string | null | undefined): boolean {
  return testNumber(name) > 0;
}
