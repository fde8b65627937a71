// Services, variables and events.
import assert from "node:assert/strict";
import { test } from "node:test";
import { cluster, open, page, expectText } from "./fixtures.mjs";
import { call, runJob } from "./cluster.mjs";

test("services show their healthy count, their routes, and the output of a failing check", async () => {
  await open("services");
  const row = (name) => page.getByRole("row", { name });
  await row("invoices").getByText("0 of 1").waitFor();
  await row("web").getByText("6 of 6").waitFor();
  await row("web").getByText("shop.example.com").waitFor();
  assert.match(await page.locator("tbody tr").first().innerText(), /invoices/); // unhealthy services come first
  await page.getByRole("button", { name: "Service" }).click();
  await page.getByRole("button", { name: "Service" }).click();
  await page.locator("tbody tr").first().getByText("shop.example.com").waitFor();
  await row("invoices").getByRole("link", { name: "invoices" }).first().click();
  await expectText(/check "alive" is critical: .*refused/);
});

test("routes on named entry points show their protocol and entry point", async () => {
  await call(cluster.url, "PUT", "/v1/ingress/entrypoints", { Name: "games", Ports: [27015] });
  const Tags = [
    "traefik.enable=true",
    "traefik.udp.routers.play.entrypoints=games",
    "traefik.http.routers.lobby.entrypoints=games",
    "traefik.http.routers.lobby.rule=Host(`lobby.example.com`)",
  ];
  await runJob(cluster.url, "arena", { service: { Name: "arena", Tags } });
  await open("services");
  await page.getByRole("link", { name: "arena" }).first().click();
  await page.getByRole("row", { name: "entry point games UDP on games" }).waitFor();
  await page.getByRole("row", { name: "lobby.example.com HTTP, HTTPS on games" }).waitFor();
  await open("services");
  await call(cluster.url, "DELETE", "/v1/job/arena?purge=true");
  await call(cluster.url, "DELETE", "/v1/ingress/entrypoints/games");
});

test("events appear live, can be filtered, and have permalinks", async () => {
  await open("events");
  await page.getByLabel("Topic").selectOption("Job");
  await runJob(cluster.url, "late-job", {});
  await expectText("Version 0 of job late-job was submitted");
  await page.getByLabel("Search events").fill("late-job");
  await expectText("1 event, newest first");
  await page.getByRole("link", { name: /^#\d+$/ }).click();
  await expectText(/Index #\d+/);
  await page.reload();
  await expectText("Version 0 of job late-job was submitted");
});

test("variables are listed by name, without their values", async () => {
  await open("variables");
  await expectText("nomad/jobs/search");
  await page.getByLabel("Search variables by path").fill("shop");
  await expectText(/^1 variable$/);
  await expectText("shop/db");
  assert.ok(!(await page.content()).includes("not-for-pages"));
});
