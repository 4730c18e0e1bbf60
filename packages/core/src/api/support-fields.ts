/**
 * Filters the data of a support bundle (diagnostic data that a user hands to others) through an allow-list of fields.
 * The string value of a new field is omitted until the field is listed here.
 */
import type { Redactor } from '../base/redaction.ts';
import { VM_FIELDS } from '../model/vm/fields/table.ts';

/** The text that replaces a field which is not allowed. */
export const LEFT_OUT = '[left out]';

/**
 * Fields whose string values are allowed: by name, as `parent.name`, or as `parent.*`. Numbers and booleans need no
 * entry.
 */
const ALLOWED: ReadonlySet<string> = new Set(
  `kind type name id uid project host hostName movingTo vm set network pool lock zone memberOf principal user via action
  state phase power reason message summary note severity cause step membership role removed verdict uncovered overQuota
  failover strategy policy hypervisor mode protocol fsType mountPoint shape bridge link system features kernel firewall shaping
  version n3xVersion supervisor reads peerId fromClusterId addresses address ipv4 ipv6 subnet gateway vxlan exclude dns macs mac family
  interfaceNames urls ref locked stored flake attribute nixpkgs microvm runner currentRunner bootedRunner switchedRunner foreignRunner stateVersion built.template maxUnavailable offline
  firmware firmwares os machine machineType diskBus bus nic order oldest newest deprecated diskCache io.*
  purpose consistency snapshot line backend mirror engine snapshots by keep hosts devices gpus inMemory shortages.*
  bridges blockedNetworks.* networkProblems.* dhcp outside leased claimed processor models flags cpu part whyCold liveObstacle runState
  allModels kernelFlags hyperV bootState.without notLiveTo activities.*
  labels.* ownLabels.* requireLabels.* pools.path shape.profile shape.failure
  data_dir token_file others announce trunk cluster storage socket socket_group sockets.path group listen names
  certificate_file key_file headers_file ca_file textfile state_dir gcroots_dir binary directory level format`.split(
    /\s+/,
  ),
);

/**
 * Fields with free-form user content. They are omitted entirely, and their strings are also redacted from logs and
 * messages.
 */
const PRIVATE: ReadonlySet<string> = new Set([
  'annotations',
  'argv',
  ...VM_FIELDS.flatMap(({ privatePath = [] }) => privatePath.slice(-1)),
  'extra_config',
  'probe.path',
  'readiness.path',
  'checks.url',
]);

/** A copy of a JSON value in which `change` has replaced each string. */
export function mapStrings(value: unknown, change: (text: string) => string): unknown {
  if (typeof value === 'string') return change(value);
  if (Array.isArray(value)) return value.map((item) => mapStrings(item, change));
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, mapStrings(item, change)]));
}

/**
 * Returns a copy of a JSON value with only the allowed fields. It also registers the value's private strings and
 * credentials with `redactor`, which removes them from logs and messages. In the recursion, `name` is the field that
 * holds `value`, and `parent` is the field above that.
 */
export function allowedFields(value: unknown, redactor?: Redactor, name = '', parent = ''): unknown {
  const isListedIn = (fields: ReadonlySet<string>) =>
    fields.has(name) || fields.has(`${parent}.${name}`) || fields.has(`${parent}.*`);
  if (isListedIn(PRIVATE)) {
    // Only visits the strings. The copy is not used.
    mapStrings(value, (text) => {
      redactor?.addPrivate(text);
      return text;
    });
    return LEFT_OUT;
  }
  if (typeof value === 'string') {
    redactor?.addCredentials(value);
    return value === '' || isListedIn(ALLOWED) ? value : LEFT_OUT;
  }
  if (Array.isArray(value)) return value.map((item) => allowedFields(item, redactor, name, parent));
  if (typeof value === 'bigint' || value instanceof Uint8Array) return LEFT_OUT;
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(
    Object.entries(value).map(([key, item]) => [key, allowedFields(item, redactor, key, name)]),
  );
}

/** Registers the secrets in a process's environment variables with `redactor`. */
export function addEnvironment(redactor: Redactor, environment: Readonly<Record<string, string | undefined>>): void {
  for (const [name, value = ''] of Object.entries(environment)) {
    // Variables such as `KEY_FILE` hold a path, and not the secret itself.
    const isSecret =
      /TOKEN|SECRET|PASS|KEY|AUTH|CREDENTIAL|HEADERS/i.test(name) && !/(?:FILE|DIRECTORY|SOCK|PATH)$/.test(name);
    if (isSecret && value.length >= 6) redactor.addSecret(value);
    else if (name === 'NIX_CONFIG') redactor.addPrivate(value);
    else redactor.addCredentials(value);
  }
}
