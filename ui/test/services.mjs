// Services, variables and events.
import assert from "node:assert/strict";
import { test } from "node:test";
import { herd, open, page, see } from "./fixtures.mjs";
import { run } from "./cluster.mjs";

test("services say how many allocations are healthy, where they are, and what a failing check says", async () => {
  await open("services");
  const row = (name) => page.getByRole("row", { name });
  await row("invoices").getByText("0 of 1").waitFor();
  await row("web").getByText("6 of 6").waitFor();
  await row("web").getByText("shop.example.com").waitFor();
  assert.match(await page.locator("tbody tr").first().innerText(), /invoices/); // troubled ones first
  await page.getByRole("button", { name: "Service" }).click();
  await page.getByRole("button", { name: "Service" }).click();
  await page.locator("tbody tr").first().getByText("shop.example.com").waitFor();
  await row("invoices").getByRole("link", { name: "invoices" }).first().click();
  await see(/check "alive" is critical: .*refused/);
});

test("events come by themselves, can be narrowed, and have addresses", async () => {
  await open("events");
  await page.getByLabel("About").selectOption("Job");
  await run(herd.url, "late-job", {});
  await see(/^late-job version 0/);
  await page.getByLabel("Search events").fill("late-job");
  await see("1 event, newest first");
  await page.getByRole("link", { name: /^#\d+$/ }).click();
  await see(/Only entry #\d+/);
  await page.reload();
  await see(/^late-job version 0/);
});

test("variables are listed by name, without their values", async () => {
  await open("variables");
  await see("nomad/jobs/search");
  await page.getByLabel("Search variables by path").fill("shop");
  await see(/^1 variable\./);
  await see("shop/db");
  assert.ok(!(await page.content()).includes("not-for-pages"));
});
