// Checks that apply to every page: types, bundle size and accessibility.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { browserErrors, cluster, newPage, open, page } from "./fixtures.mjs";
import { call } from "./cluster.mjs";
import { pagePaths, screenshotDir, readySelectors, viewports } from "./screenshots.mjs";
import { file as typesFile, types } from "../types.mjs";

const axe = readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");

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
 * Returns the accessibility violations that axe finds. The header and navigation are shared, so only the overview
 * checks them.
 */
async function axeViolations(tab, name, options) {
  const { violations } = await tab.evaluate(
    ([frame, o]) => window.axe.run(frame ? document : "main", { resultTypes: ["violations"], ...o }),
    [name === "overview", options],
  );
  return violations.map(
    (v) =>
      `${v.id}: ${v.nodes
        .slice(0, 3)
        .map((n) => n.html)
        .join(" ")}`,
  );
}

const contrastOnly = { runOnly: ["color-contrast"] };
const withoutContrast = { rules: { "color-contrast": { enabled: false } } };

/**
 * Audits a page in both themes and at both widths, and returns the findings. Themes differ only in color, and widths
 * only in layout.
 */
export async function auditPage(tab, name, path, url = cluster.url) {
  const findings = [];
  await tab.goto(`${url}/ui/${path}`);
  await tab
    .locator(readySelectors[name] ?? ".panel")
    .first()
    .waitFor();
  await tab.evaluate(axe);
  for (const [width, size] of Object.entries(viewports)) {
    await tab.setViewportSize(size);
    for (const colorScheme of ["light", "dark"]) {
      await tab.emulateMedia({ colorScheme });
      await tab.screenshot({ path: `${screenshotDir}${name}-${colorScheme}-${width}.png` });
      const options =
        width === "390" ? colorScheme === "light" && withoutContrast : colorScheme === "light" ? {} : contrastOnly;
      if (options)
        findings.push(
          ...(await axeViolations(tab, name, options)).map((b) => `${name}, ${colorScheme}, ${width} px: ${b}`),
        );
    }
    const overflow = await tab.evaluate(() => document.documentElement.scrollWidth - innerWidth);
    if (overflow > 0) findings.push(`${name} scrolls sideways by ${overflow} px at ${width} px`);
  }
  return findings;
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
