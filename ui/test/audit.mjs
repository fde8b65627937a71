// Accessibility and layout checks of a page.
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { screenshotDir, subjects, viewports } from "./screenshots.mjs";

const axe = readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");

/**
 * Returns the accessibility violations that axe finds. The header and navigation are shared, so only the overview
 * and the menu check them.
 */
async function axeViolations(tab, name, options) {
  const { violations } = await tab.evaluate(
    ([frame, o]) => window.axe.run(frame ? document : "main", { resultTypes: ["violations"], ...o }),
    [name === "overview" || name === "menu", options],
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
 * Audits what a tab shows in both themes and at both widths, and returns the findings. Themes differ only in color, and widths
 * only in layout. With SCREENSHOTS=1, it saves a screenshot of each.
 */
export async function auditTab(tab, name) {
  const findings = [];
  const initialSize = tab.viewportSize();
  await tab.evaluate(axe);
  for (const [width, size] of Object.entries(viewports)) {
    await tab.setViewportSize(size);
    if (subjects[name]) await tab.locator(subjects[name]).scrollIntoViewIfNeeded();
    for (const colorScheme of ["light", "dark"]) {
      await tab.emulateMedia({ colorScheme });
      await tab.evaluate(() => new Promise(requestAnimationFrame)); // the page has adapted to the size and the theme
      if (process.env.SCREENSHOTS) await tab.screenshot({ path: `${screenshotDir}${name}-${colorScheme}-${width}.png` });

      const options =
        width === "390" ? colorScheme === "light" && withoutContrast : colorScheme === "light" ? {} : contrastOnly;
      if (options)
        findings.push(
          ...(await axeViolations(tab, name, options)).map((b) => `${name}, ${colorScheme}, ${width} px: ${b}`),
        );
    }
    const overflow = await tab
      .locator("html, main, dialog[open] > .empty")
      .evaluateAll((all) => Math.max(...all.map((e) => e.scrollWidth - e.clientWidth)));
    if (overflow > 0) findings.push(`${name} scrolls sideways by ${overflow} px at ${width} px`);
  }
  await tab.setViewportSize(initialSize);
  await tab.emulateMedia({ colorScheme: "light" });
  return findings;
}

/** Opens the dialog of the first button with a name, audits it and closes it again. */
export async function auditDialog(tab, name, button) {
  const dialog = tab.locator("dialog[open]");
  await tab.getByRole("button", { name: button }).first().click();
  await dialog.locator(".dialog-footer").waitFor();
  const findings = await auditTab(tab, name);

  await dialog.getByRole("button", { name: "Cancel" }).click();
  await dialog.waitFor({ state: "hidden" });
  return findings;
}
