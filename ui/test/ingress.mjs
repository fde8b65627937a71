// The ingress page. These nodes serve no requests; journey.mjs covers real traffic and certificates.
import assert from "node:assert/strict";
import { test } from "node:test";
import { expectText, open, page } from "./fixtures.mjs";
import { importSource } from "./source.mjs";

test("routes link to their hosts, and the tester names the backends or why there are none", async () => {
  await open("ingress");
  const link = page.getByRole("link", { name: "http://shop.example.com", exact: true });
  assert.equal(await link.getAttribute("href"), "http://shop.example.com");
  await page.getByLabel("URL").fill("http://shop.example.com/cart");
  await page.keyboard.press("Enter");
  await expectText("Routed to web in namespace default");
  await expectText(/^web\.web\[0\]$/, ".route-test");
  await page.getByLabel("URL").fill("http://other.example.com/");
  await page.keyboard.press("Enter");
  await expectText("Not routed");
  await page.getByLabel("Host or service").fill('"<b>');
  await expectText("No matching routes");
});

test("traffic statistics weight each node by the period that its log covers", async () => {
  const { histogram, parseLog, summarize } = await importSource("ingress/statistics.ts");
  const now = Date.parse("2026-01-01T12:00:00Z");
  const line = (ago, status, ms) => JSON.stringify({ time: new Date(now - ago - ms), status, ms, service: "web" });
  // The quiet node had 30 slow errors in five minutes. The busy one's 100 lines cover only ten seconds.
  const quiet = [line(400_000, 200, 1), ...Array.from({ length: 30 }, (_, i) => line(290_000 - i * 10_000, 502, 900))];
  const busy = [line(10_000, 200, 4), ...Array.from({ length: 98 }, (_, i) => line(9700 - i * 100, 200, 4))];
  busy.push(JSON.stringify({ time: new Date(now), lost: 3 }));
  const logs = [parseLog(quiet.join("\n"), "a", now, 100), parseLog(busy.join("\n"), "b", now, 100)];
  const s = summarize(logs);
  assert.deepEqual([s.count, s.rate.toFixed(3), s.errors.toFixed(3), s.median, s.p95], [129, "10.000", "0.010", 4, 4]);
  assert.equal(summarize(logs, (r) => r.node === "a").p95, 900);
  assert.deepEqual(histogram(logs, 2), {
    step: 5000,
    bars: [
      { all: 49, errors: 1 },
      { all: 52, errors: 1 },
    ],
  });
  assert.deepEqual(summarize([parseLog("", "c", now, 100)]), { count: 0, rate: 0, errors: 0, median: 0, p95: 0 });
});
