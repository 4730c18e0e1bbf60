/** `tofu install`: installs n3x's provider for OpenTofu and Terraform in a file system mirror. */
import { chmod, mkdir, writeFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import type { Context } from '../../invocation/context.ts';
import { reasonOf } from '../../sdk/errors/file-error.ts';
import { UsageError } from '../../sdk/errors/usage-error.ts';

/**
 * The provider's source address. Nobody can register a name under `.internal`, so no public registry can offer a
 * different provider under it.
 */
const SOURCE = 'n3x.internal/n3x/n3x';
/**
 * Lock files record the hash of `SCRIPT`. So the script must contain no path, and any change to it needs a new version.
 */
const VERSION = '1.0.0';
const SCRIPT = '#!/bin/sh\nexec n3xctl tofu serve\n';

const CONFIG_SNIPPET = `terraform {
  required_providers {
    n3x = { source = "${SOURCE}" }
  }
}
`;

/** `tofu install`. It can be repeated. */
export async function install(
  context: Context,
  _args: readonly string[],
  options: { readonly directory?: string },
): Promise<void> {
  const { env, cwd } = context.terminal;
  const mirror = options.directory ?? (env.HOME && join(env.HOME, '.terraform.d/plugins'));
  if (!mirror) throw new UsageError('there is no directory for the provider: set HOME, or name one with --directory');
  const platform = `${process.platform}_${process.arch === 'x64' ? 'amd64' : process.arch}`;
  const path = resolve(cwd, mirror, SOURCE, VERSION, platform, 'terraform-provider-n3x');
  try {
    await mkdir(dirname(path), { recursive: true });
    await writeFile(path, SCRIPT);
    await chmod(path, 0o755);
  } catch (error) {
    throw new UsageError(`cannot write ${path}: ${reasonOf(error)}`, 'name another place with --directory');
  }
  const text = () => `installed ${path}\nAdd this to your configuration, and run "tofu init":\n\n${CONFIG_SNIPPET}`;
  await context.show({ source: SOURCE, version: VERSION, path }, { names: [path], text });
}
