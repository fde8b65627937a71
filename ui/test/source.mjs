import { readFileSync } from "node:fs";
import { transformSync } from "esbuild";

/** Imports a TypeScript file of the UI that has no imports of its own. */
export function importSource(path) {
  const { code } = transformSync(readFileSync(new URL(`../src/${path}`, import.meta.url), "utf8"), { loader: "ts" });
  return import(`data:text/javascript,${encodeURIComponent(code)}`);
}
