// Makes src/types.ts from the description of the API, so that the UI and the API cannot disagree. The tests write it, and
// it is not committed: the bundle needs no types.
import { fileURLToPath } from "node:url";

/** The types that pages use; those that they are made of follow. */
const wanted = [
  "Overview", "JobListItem", "JobView", "AllocListItem", "AllocView", "NodeListItem", "NodeView", "Explanation",
  "NodeExplanation", "FuzzySearchAnswer", "SearchAnswer", "JobVersionsAnswer", "LogLine", "AllocExplanation", "CheckStatus",
  "AllocStats", "HostStats", "FileInfo", "JobPlanAnswer", "JobParseAnswer", "JobRegisterAnswer", "JobSubmission",
  "DeploymentView", "DispatchAnswer", "Topology", "Room", "DrainAnswer", "AgentSelf", "RecoveryView",
  "ServicesOfNamespace", "ServiceRegistration", "IngressRoute", "NameMeaning", "EventItem", "Activity", "UIConfig", "ACLSelf", "VariableMetadata", "NewACLToken",
];

/** The text of src/types.ts for a description. */
export function types(description) {
  const schemas = description.components.schemas;
  const names = new Set(wanted);
  const typeOf = (s) => {
    if (s.$ref) {
      const name = s.$ref.split("/").at(-1);
      names.add(name);
      return name;
    }
    for (const kind of ["anyOf", "oneOf"]) if (s[kind]) return s[kind].map(typeOf).join(" | ");
    if (s.enum) return s.enum.map((v) => JSON.stringify(v)).join(" | ");
    const kinds = [s.type ?? []].flat().map((t) => {
      if (t === "array") return `${wrap(typeOf(s.items ?? {}))}[]`;
      if (t === "object") return `Record<string, ${typeOf(s.additionalProperties || {})}>`;
      return t === "integer" ? "number" : t;
    });
    return kinds.join(" | ") || "unknown";
  };
  const wrap = (t) => (t.includes("|") ? `(${t})` : t);
  let out = "// Made by types.mjs from the description of the API. Do not edit.\n";
  for (const name of names) {
    const s = schemas[name];
    if (!s) throw new Error(`the API has no type ${name}`);
    if (!s.properties) {
      out += `\nexport type ${name} = ${typeOf(s)};\n`;
      continue;
    }
    out += `\nexport interface ${name} {\n`;
    for (const [field, type] of Object.entries(s.properties)) {
      // What a request may have is described without required fields. In answers its numbers and words are there.
      const there = s.required ? s.required.includes(field) : !type.$ref && !["array", "object"].includes([type.type].flat()[0]);
      out += `  ${field}${there ? "" : "?"}: ${typeOf(type)};\n`;
    }
    out += "}\n";
  }
  return out;
}

export const file = fileURLToPath(new URL("src/types.ts", import.meta.url));
