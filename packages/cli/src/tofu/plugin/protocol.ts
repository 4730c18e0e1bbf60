/**
 * The calls of tofu's plugin protocol 6.9 that the provider answers, with only the fields that it uses. The numbers of
 * the fields and the names of the calls are tofu's. The other names are ours, and the same in all calls.
 */
import protobuf from 'protobufjs';
import { z } from 'zod';

const { root } = protobuf.parse(`
  syntax = "proto3";

  message Nothing {}
  message Value { bytes msgpack = 1; }
  message Step { oneof by { string attribute = 1; string key = 2; int64 index = 3; } }
  message Path { repeated Step steps = 1; }
  message Diagnostic { int32 severity = 1; string summary = 2; string detail = 3; Path path = 4; }

  message Attribute {
    string name = 1;
    string type = 2;
    bool isRequired = 4;
    bool isOptional = 5;
    bool isComputed = 6;
    bool isSensitive = 7;
    bool isWriteOnly = 11;
  }
  message Nested { string name = 1; Block block = 2; int32 nesting = 3; }
  message Block { repeated Attribute attributes = 2; repeated Nested blocks = 3; }
  message Schema { Block block = 2; }
  message Abilities { bool plansDeletions = 1; bool schemaMayBeKept = 2; }
  message Schemas { Schema provider = 1; map<string, Schema> resources = 2; Abilities abilities = 6; }

  message Configure { Value config = 2; }
  message Client { bool supportsWriteOnly = 2; }
  message Validate { string type = 1; Value config = 2; Client client = 3; }
  message Checked { repeated Diagnostic diagnostics = 1; }

  message Stored { string json = 1; }
  message Upgrade { string type = 1; Stored stored = 3; }
  message Read { string type = 1; Value prior = 2; }
  message Refreshed { Value state = 1; repeated Diagnostic diagnostics = 2; }

  message Import { string type = 1; string id = 2; }
  message Found { string type = 1; Value state = 2; }
  message Imported { Found found = 1; repeated Diagnostic diagnostics = 2; }

  message Change { string type = 1; Value prior = 2; Value planned = 3; Value config = 4; }
  message Planned { Value state = 1; repeated Path replacing = 2; repeated Diagnostic diagnostics = 4; }
  message Applied { Value state = 1; repeated Diagnostic diagnostics = 3; }
`);

const valueSchema = z.object({ msgpack: z.instanceof(Buffer) });
const requestSchema = z.object({
  type: z.string().default(''),
  /** What the user gave to `tofu import`. */
  id: z.string().default(''),
  config: valueSchema.optional(),
  prior: valueSchema.optional(),
  planned: valueSchema.optional(),
  stored: z.object({ json: z.string() }).optional(),
  client: z.object({ supportsWriteOnly: z.boolean().optional() }).optional(),
});

/** The values of a resource, or the provider's settings. */
export type Value = z.infer<typeof valueSchema>;
/** The fields of all requests. */
export type Request = z.infer<typeof requestSchema>;
/** A message to send, with the names that are declared above. */
export type Message = Readonly<Record<string, unknown>>;

/** The messages of each call of the provider: its request and its answer. */
export const CALLS = {
  GetProviderSchema: ['Nothing', 'Schemas'],
  ValidateProviderConfig: ['Nothing', 'Checked'],
  ConfigureProvider: ['Configure', 'Checked'],
  ValidateResourceConfig: ['Validate', 'Checked'],
  UpgradeResourceState: ['Upgrade', 'Refreshed'],
  ReadResource: ['Read', 'Refreshed'],
  ImportResourceState: ['Import', 'Imported'],
  PlanResourceChange: ['Change', 'Planned'],
  ApplyResourceChange: ['Change', 'Applied'],
  StopProvider: ['Nothing', 'Nothing'],
} as const;

/** Reads a request with the message of this name. Throws if it is cut off. */
export function decode(name: string, bytes: Buffer): Request {
  const type = root.lookupType(name);
  return requestSchema.parse(type.toObject(type.decode(bytes)));
}

/** Writes an answer with the message of this name. */
export function encode(name: string, answer: Message): Buffer {
  return Buffer.from(root.lookupType(name).encode(answer).finish());
}
