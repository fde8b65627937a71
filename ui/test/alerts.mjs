// The alert settings, the test button and the open alerts.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";
import { auditTab } from "./audit.mjs";
import { browserErrors, expectText, open, page } from "./fixtures.mjs";

const dialog = () => page.getByRole("dialog");
const press = (name, within = page) => within.getByRole("button", { name }).click();

test("a webhook is set, tested, receives the open alerts and is removed", async (t) => {
  let status = 404;
  const receiver = createServer((_, res) => res.writeHead(status, { Connection: "close" }).end("<i>reply</i>"));
  await once(receiver.listen(0, "127.0.0.1"), "listening");
  t.after(() => receiver.close());
  const origin = `http://127.0.0.1:${receiver.address().port}`;

  await open("alerts");
  await expectText("No alerts are open");
  await press("Set webhook");
  await dialog().getByLabel("URL").fill(`${origin}/s3cret`);
  await press("Save", dialog());
  await expectText(origin);

  await press("Send test");
  await expectText("Webhook failed: the receiver responded with 404 Not Found. <i>reply</i>");
  status = 200;
  await press("Send test");
  await expectText("Webhook succeeded with status 200");

  await page.getByText("delivered", { exact: true }).first().waitFor({ timeout: 90_000 });
  assert.ok(!(await page.content()).includes("s3cret"));
  assert.deepEqual(await auditTab(page, "alerts"), []);

  await press("Remove webhook");
  await press("Remove webhook", dialog());
  await page.getByRole("button", { name: "Send test" }).waitFor({ state: "hidden" });
  assert.deepEqual(browserErrors, []);
});
