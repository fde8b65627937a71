// Configuring, taking, verifying and restoring backups, with restic and a directory.
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { auditTab } from "./audit.mjs";
import { call, startCluster, viewerToken, waitUntil } from "./cluster.mjs";
import { browserErrors, newPage } from "./fixtures.mjs";

test("backups are configured, taken, verified, restored and disabled", async (t) => {
  const location = mkdtempSync(join(tmpdir(), "backups-"));
  const cluster = await startCluster({ names: ["ams-01"] });
  const page = await newPage(cluster.url);
  const viewer = await newPage(cluster.url, await viewerToken(cluster.url));
  t.after(async () => {
    await Promise.all([page.context().close(), viewer.context().close()]);
    await cluster.close();
    rmSync(location, { recursive: true });
  });
  const dialog = page.getByRole("dialog");
  const press = (name, within = page) => within.getByRole("button", { name }).click();
  const shows = (panel, text) =>
    page.getByRole("region", { name: panel }).getByText(text).first().waitFor({ timeout: 120_000 });

  await call(cluster.url, "PUT", "/v1/volumes", { Name: "uploads" });
  const volume = () => call(cluster.url, "GET", "/v1/volume/uploads");
  await waitUntil("the volume is ready", async () => (await volume()).Status === "ready");

  await page.goto(`${cluster.url}/ui/backups`);
  await press("Configure backups");
  await dialog.getByLabel("Location").fill(location);
  await press("Test and save", dialog);
  await shows("Settings", "24 hourly, 14 daily, 6 monthly");

  await press("Back up now");
  await shows("History", "complete");
  await press("Verify all data");
  await shows("Volumes", /ago.*ago/);

  await press("Restore");
  await press("Restore", dialog);
  await shows("Restores", "restored");
  await shows("Volumes", "uploads-copy");
  assert.deepEqual(await auditTab(page, "backups"), []);

  await viewer.goto(`${cluster.url}/ui/backups`);
  await viewer.getByText(location).waitFor();
  assert.equal(await viewer.locator("main .btn").count(), 0);

  await press("Disable");
  await press("Disable", dialog);
  await page.getByText("Backups are disabled").waitFor();
  assert.deepEqual(browserErrors, []);
});
