// What is true of every page.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { faults, herd, newPage, open, page } from "./fixtures.mjs";
import { call } from "./cluster.mjs";
import { pagesOf, pictures, readyWhen, sizes } from "./screenshots.mjs";
import { file as typesFile, types } from "../types.mjs";

const axe = readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");

test("the pages agree with the types of the API", async () => {
  writeFileSync(typesFile, types(await call(herd.url, "GET", "/v1/openapi.json")));
  const tsc = new URL("../node_modules/.bin/tsc", import.meta.url);
  const { stdout } = await promisify(execFile)(fileURLToPath(tsc), ["-p", fileURLToPath(new URL("..", import.meta.url))])
    .catch((e) => e);
  assert.equal(stdout, "");
});

test("the first page has at most 60 KiB", async () => {
  await open("");
  const files = await page.evaluate(() =>
    performance.getEntriesByType("resource").filter((r) => r.name.includes("/assets/")).map((r) => r.encodedBodySize));
  const all = files.reduce((sum, size) => sum + size, 0);
  assert.ok(files.length > 2 && all <= 60 * 1024, `${all} bytes in ${files.length} files`);
});

/** What axe finds on a page. The frame is the same on all pages: it is looked at once. */
async function breaches(tab, name, options) {
  const { violations } = await tab.evaluate(([frame, o]) => window.axe.run(frame ? document : "main", { resultTypes: ["violations"], ...o }),
    [name === "overview", options]);
  return violations.map((v) => `${v.id}: ${v.nodes.slice(0, 3).map((n) => n.html).join(" ")}`);
}

const colours = { runOnly: ["color-contrast"] };
const layout = { rules: { "color-contrast": { enabled: false } } };

/** What is wrong with a page, in both themes and widths. Only colours differ between the themes, and they do not between the widths. */
export async function look(tab, name, path, url = herd.url) {
  const wrong = [];
  await tab.goto(`${url}/ui/${path}`);
  await tab.locator(readyWhen[name] ?? ".panel").first().waitFor();
  await tab.evaluate(axe);
  for (const [width, size] of Object.entries(sizes)) {
    await tab.setViewportSize(size);
    for (const colorScheme of ["light", "dark"]) {
      await tab.emulateMedia({ colorScheme });
      await tab.screenshot({ path: `${pictures}${name}-${colorScheme}-${width}.png` });
      const options = width === "390" ? colorScheme === "light" && layout : colorScheme === "light" ? {} : colours;
      if (options) wrong.push(...(await breaches(tab, name, options)).map((b) => `${name}, ${colorScheme}, ${width} px: ${b}`));
    }
    const wide = await tab.evaluate(() => document.documentElement.scrollWidth - innerWidth);
    if (wide > 0) wrong.push(`${name} scrolls sideways by ${wide} px at ${width} px`);
  }
  return wrong;
}

test("every page can be used by everybody, on every screen", async () => {
  const pages = Object.entries(await pagesOf(herd.url)).filter(([name]) => name !== "terminal"); // see open.mjs
  // Two at a time: a page waits more than it works.
  const found = await Promise.all([1, 2].map(async () => {
    const tab = await newPage();
    const wrong = [];
    for (let next; (next = pages.shift()); ) wrong.push(...(await look(tab, ...next)));
    await tab.context().close();
    return wrong;
  }));
  assert.deepEqual([...found.flat(), ...faults], []);
});
