// Checks that apply to every page: types, bundle size and accessibility.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { browserErrors, cluster, newPage, open, page } from "./fixtures.mjs";
import { auditTab } from "./audit.mjs";
import { call } from "./cluster.mjs";
import { pagePaths, readySelectors } from "./screenshots.mjs";
import { file as typesFile, types } from "../types.mjs";

test("the UI type-checks against the API's types", async () => {
  writeFileSync(typesFile, types(await call(cluster.url, "GET", "/v1/openapi.json")));
  const tsc = new URL("../node_modules/.bin/tsc", import.meta.url);
  const { stdout } = await promisify(execFile)(fileURLToPath(tsc), [
    "-p",
    fileURLToPath(new URL("..", import.meta.url)),
  ]).catch((e) => e);
  assert.equal(stdout, "");
});

test("the first page loads at most 60 KiB", async () => {
  await open("");
  await page.locator(".problem").first().waitFor();
  const files = await page.evaluate(() =>
    performance
      .getEntriesByType("resource")
      .filter((r) => r.name.includes("/assets/"))
      .map((r) => r.encodedBodySize),
  );
  const all = files.reduce((sum, size) => sum + size, 0);
  assert.ok(files.length > 2 && all <= 60 * 1024, `${all} bytes in ${files.length} files`);
});

/**
 * Opens and audits a page, and returns the findings. A null path audits the page that the tab shows. prepare can open a
 * dialog first.
 */
export async function auditPage(tab, name, path, url = cluster.url, prepare = undefined) {
  if (path !== null) await tab.goto(`${url}/ui/${path}`);
  await tab
    .locator(readySelectors[name] ?? ".panel:visible")
    .first()
    .waitFor();
  await prepare?.(tab);
  return auditTab(tab, name);
}

test("every page is accessible at every screen size", async () => {
  // Covered by terminal.mjs.
  const pages = Object.entries(await pagePaths(cluster.url)).filter(([name]) => name !== "terminal");
  // Use two tabs, because an audit spends most of its time waiting.
  const found = await Promise.all(
    [1, 2].map(async () => {
      const tab = await newPage();
      const findings = [];
      for (let next; (next = pages.shift());) findings.push(...(await auditPage(tab, ...next)));
      await tab.context().close();
      return findings;
    }),
  );
  assert.deepEqual([...found.flat(), ...browserErrors], []);
});
