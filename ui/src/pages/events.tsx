import { useState } from "preact/hooks";
import { query } from "../api";
import { namespace } from "../overview";
import { ActivityChart } from "../components/activity";
import { Panel } from "../components/common";
import { Status } from "../components/icons";
import { type Column, LongTable } from "../components/table";
import { asked, keep, toAlloc, toEvents, toJob, toNode } from "../router";
import type { EventItem } from "../types";
import { clock, counted, date } from "../format";

const topics = ["Job", "Allocation", "Node", "Service", "Image", "Volume", "NodePool", "Cluster"];

/** Where what changed is shown. */
function subject(e: EventItem): string | undefined {
  if (e.Type.endsWith("Removed")) return undefined;
  if (e.Topic === "Job") return toJob(e.Key, e.Namespace ?? "");
  return e.Topic === "Allocation" ? toAlloc(e.Key) : e.Topic === "Node" ? toNode(e.Key) : undefined;
}

/** "AllocationUpdateDesiredStatus" as people say it. */
const words = (type: string) => {
  const text = type.replace(/([a-z])([A-Z])/g, "$1 $2").toLowerCase();
  return text[0]!.toUpperCase() + text.slice(1);
};

const columns: Column<EventItem>[] = [
  {
    title: "Time", by: "-Index", width: "92px", class: "dim", hint: (e) => date(e.Time),
    cell: (e) => new Date(e.Time / 1e6).toLocaleTimeString([], { timeStyle: "medium", hourCycle: "h23" }),
  },
  {
    title: "What", hint: (e) => e.Text,
    cell: (e) => {
      const to = subject(e);
      const what = e.Text.replace(/^[0-9a-f]{8} /, ""); // its ID is behind the link
      const text = to ? <a href={to}>{what}</a> : what;
      return e.Bad ? <Status state="failed">{text}</Status> : text;
    },
  },
  { title: "Event", by: "Type", class: "wide dim", width: "220px", cell: (e) => words(e.Type) },
  {
    title: "Entry", class: "wide num", width: "88px", hint: () => "Everything that changed at once; the link stays",
    cell: (e) => <a href={`events?index=${e.Index}`}>#{e.Index}</a>,
  },
];

const time = (name: string) => (Number(asked(name)) ? new Date(Number(asked(name))).toISOString() : "");

export function EventsPage() {
  const [total, found] = useState<number>();
  const topic = topics.includes(asked("topic")) ? asked("topic") : "";
  const [search, bad, index] = [asked("search"), asked("bad") !== "", Number(asked("index")) || 0];
  const filter = [
    search && `Text contains ${JSON.stringify(search)}`, bad && "Bad == true", index && `Index == ${index}`,
  ].filter(Boolean).join(" and ");
  const narrowed = time("from") || index;
  const all = () => ["search", "bad", "index", "topic", "from", "until"].forEach((name) => keep(name, ""));
  return (
    <>
      <div class="title">
        <h1>Events</h1>
        {total !== undefined && <p>{counted(total, "event")}, newest first</p>}
      </div>
      <div class="stack">
        <Panel title="Last hour" note="changes above the line, failures below">
          <ActivityChart of={{ namespace: namespace.value, topic }} to={toEvents} />
        </Panel>
        <div>
          <div class="tools">
            <input class="field" type="search" placeholder="Name, ID or reason" aria-label="Search events" value={search}
              onInput={(e) => keep("search", e.currentTarget.value)} />
            <select class="field" aria-label="About" value={topic} onChange={(e) => keep("topic", e.currentTarget.value)}>
              <option value="">about everything</option>
              {topics.map((t) => <option key={t} value={t}>{words(t)}s</option>)}
            </select>
            <button class="btn" aria-pressed={bad} onClick={() => keep("bad", bad ? "" : "1")}>Failures only</button>
            {narrowed !== 0 && narrowed !== "" && (
              <button class="btn" onClick={() => ["index", "from", "until"].forEach((name) => keep(name, ""))}>
                {index ? `Only entry #${index}` : `Only ${clock(Number(asked("from")) * 1e6)} to ${clock(Number(asked("until")) * 1e6)}`} ✕
              </button>
            )}
          </div>
          <LongTable label="Events" start="-Index" columns={columns} found={found} id={(e) => `${e.Index}/${e.Topic}/${e.Key}`}
            path={query("v1/events", { stale: true, namespace: namespace.value, topic, filter, since: time("from"), until: time("until") })}
            empty={
              <div class="empty">
                <b>No event is like that</b>
                Each server keeps the last 10,000, since it started.
                <div class="do"><button class="btn" onClick={all}>Show all</button></div>
              </div>
            } />
        </div>
      </div>
    </>
  );
}
