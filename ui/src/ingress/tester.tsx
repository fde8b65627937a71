// The route tester. It asks the servers where a request would go, and sends no request.
import { useState } from "preact/hooks";
import { query, read } from "../api";
import { Panel } from "../components/common";
import { Status } from "../components/icons";
import { capitalize, formatCount } from "../format";
import { ErrorLine, SelectField, TextField, useForm, useTask } from "../manage/form";
import { allocURL, serviceURL } from "../router";
import type { IngressTest } from "../types";

const methods = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"];
const maxBackends = 10;

export function RouteTester() {
  const { values: v, bind } = useForm({ url: "", method: "GET", client: "", header: "" });
  const [result, setResult] = useState<IngressTest>();
  const { busy, error, start } = useTask();
  const submit = (e: Event) => {
    e.preventDefault();
    setResult(undefined);
    const path = query("v1/ingress/test", { ...v, url: v.url.trim() });
    void start(async () => setResult((await read<IngressTest>(path)).data));
  };
  return (
    <Panel title="Test a route">
      <form class="entries inset" onSubmit={submit}>
        <TextField label="URL" placeholder="https://shop.example.com/cart" {...bind("url")} />
        <div class="pair">
          <SelectField label="Method" options={methods.map((m) => [m, m])} {...bind("method")} />
          <TextField label="Client address" placeholder="any" {...bind("client")} />
        </div>
        <TextField label="Header" placeholder="Name: value" {...bind("header")} />
        <div class="buttons">
          <button class="btn" disabled={busy || !v.url.trim()}>
            Test
          </button>
        </div>
      </form>
      <div class="route-test wrapped" role="status">
        <ErrorLine error={error} />
        {result && <Result test={result} />}
      </div>
    </Panel>
  );
}

function Result({ test: t }: { test: IngressTest }) {
  const backends = t.Allocations ?? [];
  const r = t.Route;
  return (
    <>
      <Status state={backends.length > 0 || t.Redirect ? "running" : "failed"}>
        {t.Redirect ? (
          `Redirected to entry point ${t.Redirect}`
        ) : r ? (
          <>
            Routed to{" "}
            <a class="underline" href={serviceURL(r.ServiceName, r.Namespace)}>
              {r.ServiceName}
            </a>{" "}
            in namespace {r.Namespace}
          </>
        ) : (
          "Not routed"
        )}
      </Status>
      {r && <p class="mono dim">{r.Route.Rule}</p>}
      {t.Why && <p>{capitalize(t.Why)}.</p>}
      {t.Restricted && <p>Entry point {t.EntryPoint} accepts only some clients or addresses.</p>}
      {t.Conditions?.map((c) => (
        <p key={c}>Not checked: {c}.</p>
      ))}
      <ul>
        {backends.slice(0, maxBackends).map((b) => (
          <li key={b.ID}>
            <a class="underline" href={allocURL(b.AllocID)}>
              {b.AllocName}
            </a>
            <span class="dim">on {b.NodeName}</span>
          </li>
        ))}
        {backends.length > maxBackends && <li class="dim">and {formatCount(backends.length - maxBackends)} more</li>}
      </ul>
    </>
  );
}
