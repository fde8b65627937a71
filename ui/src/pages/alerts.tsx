// The open alerts, and where alerts and heartbeats go.
import { useState } from "preact/hooks";
import { request, write } from "../api";
import { Ago, ErrorPanel, Panel, Summary } from "../components/common";
import { Action } from "../components/dialog";
import { type State, Status } from "../components/icons";
import { type Column, Pager, pageSize, Table } from "../components/table";
import { capitalize } from "../format";
import { useQuery } from "../live";
import { DialogButton, DialogForm, ErrorLine, TextField, useCan, useTask } from "../manage/form";
import { Properties } from "../manage/list";
import type { Alert, AlertReceiver, AlertSettings, AlertTestAnswer } from "../types";

const settingsPath = "v1/alerts/settings";
const pollInterval = 5_000; // the event stream does not report alerts
const testTimeout = 60_000;

const purposes = {
  Webhook: "Receives a message when a problem has lasted for 30 seconds, and another when it is resolved.",
  Heartbeat: "Is requested every 30 seconds while the cluster has a quorum, so an outside service notices an outage.",
};
type ReceiverName = keyof typeof purposes;

const states: Record<string, State> = { firing: "failed", resolved: "complete", event: "blocked" };

const columns: Column<Alert>[] = [
  {
    title: "Status",
    width: "120px",
    cell: (a) => (
      <>
        <Status state={states[a.Status] ?? "unknown"}>{a.Status}</Status>
        <small class={a.Delivery === "delivered" ? "" : "failed"}>{a.Delivery}</small>
      </>
    ),
  },
  {
    title: "Alert",
    cell: (a) => (
      <>
        <b>{a.Summary}</b> {a.Subject.Namespace && <span class="tag">{a.Subject.Namespace}</span>}
        <small>{a.Description}</small>
        {a.Consequences && <small>Consequences: {a.Consequences.join("; ")}</small>}
      </>
    ),
  },
  { title: "Age", class: "wide", width: "96px", cell: (a) => <Ago at={a.StartsAt} /> },
];

export function AlertsPage() {
  return (
    <>
      <div class="title">
        <h1>Alerts</h1>
        <p>One alert for each cause, from all namespaces</p>
      </div>
      <div class="cols">
        <OpenAlerts />
        {useCan("operator:read") && <Settings />}
      </div>
    </>
  );
}

function OpenAlerts() {
  const { data, error } = useQuery<Alert[]>("v1/alerts", pollInterval);
  const [chosenPage, setPage] = useState(0);
  if (!data) return error ? <ErrorPanel error={error} /> : <div />;

  const page = chosenPage * pageSize < data.length ? chosenPage : 0;
  const rows = data.slice(page * pageSize, (page + 1) * pageSize);
  return (
    <Panel title="Open alerts" note="and recent events">
      <div class="wrapped">
        {data.length > 0 ? (
          <Table columns={columns} rows={rows} id={(a) => `${data.indexOf(a)} ${a.Key}`} />
        ) : (
          <p class="empty">No alerts are open. Alerts require a webhook; the overview lists all problems.</p>
        )}
        <Pager page={page} total={data.length} set={setPage} />
      </div>
    </Panel>
  );
}

function Settings() {
  const { data, error } = useQuery<AlertSettings>(settingsPath, pollInterval);
  const mayChange = useCan("operator:write");
  if (!data) return error ? <ErrorPanel error={error} /> : null;

  return (
    <div class="stack">
      <Receiver name="Webhook" current={data.Webhook} mayChange={mayChange} />
      <Receiver name="Heartbeat" current={data.Heartbeat} mayChange={mayChange} />
      {mayChange && (data.Webhook || data.Heartbeat) && <Test />}
    </div>
  );
}

function Receiver(p: { name: ReceiverName; current?: AlertReceiver | null; mayChange: boolean }) {
  const { current } = p;
  const noun = p.name.toLowerCase();
  return (
    <Panel title={p.name}>
      <p class="hint">{purposes[p.name]}</p>
      <Properties
        rows={[
          ["Sent to", current ? current.Origin || "hidden" : "not configured"],
          ["Set in", current && (current.Server ? `the configuration of server ${current.Server}` : "the cluster")],
        ]}
      />
      {p.mayChange && (
        <div class="buttons footer">
          <DialogButton label={`Set ${noun}`}>
            <ReceiverForm name={p.name} replaces={Boolean(current)} />
          </DialogButton>
          {current && !current.Server && (
            <Action
              label={`Remove ${noun}`}
              title={`Remove the ${noun} URL?`}
              command={`drover alert configure --remove-${noun}`}
              run={() => write(settingsPath, { [p.name]: "" })}
            >
              The cluster stops sending requests to {current.Origin}.
            </Action>
          )}
        </div>
      )}
    </Panel>
  );
}

function ReceiverForm({ name, replaces }: { name: ReceiverName; replaces: boolean }) {
  const [url, setURL] = useState("");
  const save = async () => {
    await write(settingsPath, { [name]: url.trim() });
  };
  const hint = `It is stored encrypted, and cannot be read back.${replaces ? " It replaces the current URL." : ""}`;

  return (
    <DialogForm
      submit="Save"
      command={`drover alert configure --${name.toLowerCase()} -`}
      ready={url.trim() !== ""}
      run={save}
    >
      <TextField label="URL" placeholder="https://" hint={hint} value={url} set={setURL} />
    </DialogForm>
  );
}

function Test() {
  const { busy, error, start } = useTask();
  const [response, setResponse] = useState<AlertTestAnswer>();
  const send = async () => {
    setResponse(undefined);
    const res = await request("v1/alerts/test", { method: "PUT", signal: AbortSignal.timeout(testTimeout) });
    setResponse(await res.json());
  };

  return (
    <Panel title="Test" note={response && `sent by ${response.Server}`}>
      <div role="status">
        {response?.Results?.map((r) => (
          <Summary key={r.Receiver} state={r.Error ? "failed" : "complete"}>
            {capitalize(r.Receiver)} {r.Error ? `failed: ${r.Error}` : `succeeded with status ${r.Status}`}.{" "}
            {r.Body && <code class="mono">{r.Body}</code>}
          </Summary>
        ))}
      </div>
      <div class="buttons footer">
        <button class="btn" disabled={busy} title="drover alert test" onClick={() => start(send)}>
          {busy ? "Sending…" : "Send test"}
        </button>
        <ErrorLine error={error} />
      </div>
    </Panel>
  );
}
