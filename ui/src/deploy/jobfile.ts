// Generates the job file for one container. This file has no imports, so that tests can run it without a browser.

export interface Container {
  name: string;
  namespace: string;
  image: string;
  port?: number;
  publish?: boolean; // also open the port at the node's address
  host: string; // requires a port
  https: boolean;
  memoryMB: number;
  env: [name: string, value: string][];
  secrets: string[]; // names of environment variables, which are also the items of the job's variable
  volume?: { path: string; capacity: string };
}

const escapes: Record<string, string> = { '"': '\\"', "\\": "\\\\", "\n": "\\n", "\r": "\\r", "\t": "\\t" };
const unicode = (c: string) => `\\u${c.charCodeAt(0).toString(16).padStart(4, "0")}`;

/** Returns text as an HCL string, in which nothing is interpolated. */
export function quote(text: string): string {
  const escaped = text
    .replace(/["\\\p{Cc}]/gu, (c) => escapes[c] ?? unicode(c))
    // Doubling escapes a template sequence, but is ambiguous after another sign.
    .replace(
      /([$%]*)([$%])\{/g,
      (_, before: string, sign: string) => `${[...before].map(unicode).join("")}${sign}${sign}{`,
    );
  return `"${escaped}"`;
}

/** The path of the variable that holds a job's secrets. */
export const secretPath = (job: string) => `nomad/jobs/${job}`;

type Attribute = [name: string, expression: string];

/** Formats attributes with aligned values. It omits those that are false. */
function attributes(...all: (Attribute | false)[]): string {
  const present = all.filter((a) => a !== false);
  const width = Math.max(0, ...present.map(([name]) => name.length));
  return present.map(([name, value]) => `${name.padEnd(width)} = ${value}`).join("\n");
}

/** Formats a block. Its parts are separated by empty lines, and omitted if they are empty. */
const block = (head: string, ...parts: (string | false | undefined)[]) =>
  `${head} {\n${parts
    .filter(Boolean)
    .join("\n\n")
    .replace(/^(?=[^\n])(?<![^\n])/gm, "  ")}\n}`;

const isPublished = (c: Container) => c.port !== undefined && c.publish === true;

function service(c: Container): string {
  const ingress = attributes(
    ["hosts", `[${quote(c.host)}]`],
    c.https && ["tls", '"auto"'],
    c.https && ["redirect", "true"],
  );
  return block(
    "service",
    attributes(["name", quote(c.name)], ["port", isPublished(c) ? '"http"' : `"${c.port}"`]),
    block("check", attributes(["type", '"tcp"'], ["interval", '"5s"'], ["timeout", '"2s"'])),
    c.host !== "" && block("ingress", ingress),
  );
}

function task(c: Container): string {
  const env = [
    ...c.env.map(([name, value]): Attribute => [name, quote(value)]),
    ...c.secrets.map((name): Attribute => [name, `"\${secret.app.${name}}"`]),
  ];
  return block(
    `task ${quote(c.name)}`,
    attributes(["driver", '"docker"']),
    block("config", attributes(["image", quote(c.image)], isPublished(c) && ["ports", '["http"]'])),
    c.secrets.length > 0 && block('secret "app"', attributes(["path", quote(secretPath(c.name))])),
    env.length > 0 && block("env", attributes(...env)),
    c.volume && block("volume_mount", attributes(["volume", '"data"'], ["destination", quote(c.volume.path)])),
    block("resources", attributes(["cpu", "100"], ["memory", `${c.memoryMB}`])),
  );
}

export function jobFile(c: Container): string {
  const group = block(
    `group ${quote(c.name)}`,
    attributes(["count", "1"]),
    block(
      "network",
      attributes(["mode", '"bridge"']), // the cluster's default may be the host network, where every port is open
      isPublished(c) && block('port "http"', attributes(["to", `${c.port}`])),
    ),
    c.port !== undefined && service(c),
    c.volume &&
      block(
        'volume "data"',
        attributes(["source", quote(`${c.name}-data`)], ["capacity", quote(c.volume.capacity)]),
        block("snapshot", attributes(["every", '"24h"'], ["keep", "7"])),
      ),
    task(c),
  );
  const namespace = attributes(c.namespace !== "default" && ["namespace", quote(c.namespace)]);
  return `${block(`job ${quote(c.name)}`, namespace, group)}\n`;
}

/** Suggests a job name for an image: "shop" for "registry.example.com/team/shop:4". */
export const nameFromImage = (image: string) =>
  image
    .replace(/@.*/, "")
    .replace(/.*\//, "")
    .replace(/:.*/, "")
    .toLowerCase()
    .replace(/[^a-z0-9]+/g, "-")
    .slice(0, 50)
    .replace(/^-|-$/g, "");
