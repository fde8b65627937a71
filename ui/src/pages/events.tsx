import { useState } from "preact/hooks";
import { filterString, query } from "../api";
import { namespace } from "../overview";
import { ActivityChart } from "../components/activity";
import { Panel, NarrowNamespace } from "../components/common";
import { Status } from "../components/icons";
import { type Column, PagedTable } from "../components/table";
import { getParam, setParam, allocURL, eventsURL, jobURL, nodeURL } from "../router";
import type { EventItem } from "../types";
import { formatTime, pluralize, formatDate, withCheckDisplayNames } from "../format";

const topics = ["Job", "Allocation", "Node", "Service", "Image", "Volume", "NodePool", "Cluster"];

/** Returns the URL of the event's subject, if it has a page. */
function subjectURL(e: EventItem): string | undefined {
  if (e.Type.endsWith("Removed")) return undefined;
  if (e.Topic === "Job") return jobURL(e.Key, e.Namespace ?? "");
  return e.Topic === "Allocation" ? allocURL(e.Key) : e.Topic === "Node" ? nodeURL(e.Key) : undefined;
}

/** Turns "AllocationUpdateDesiredStatus" into "Allocation update desired status". */
const humanize = (type: string) => {
  const text = type.replace(/([a-z])([A-Z])/g, "$1 $2").toLowerCase();
  return text[0]!.toUpperCase() + text.slice(1);
};

const columns: Column<EventItem>[] = [
  {
    title: "Time",
    sortBy: "-Index",
    width: "92px",
    class: "dim",
    tooltip: (e) => formatDate(e.Time),
    cell: (e) => new Date(e.Time / 1e6).toLocaleTimeString([], { timeStyle: "medium", hourCycle: "h23" }),
  },
  {
    title: "Event",
    tooltip: (e) => e.Text,
    cell: (e) => {
      const url = subjectURL(e);
      const message = withCheckDisplayNames(e.Summary ?? e.Text);
      const text = url ? <a href={url}>{message}</a> : message;
      return [e.Bad ? <Status state="failed">{text}</Status> : text, <NarrowNamespace name={e.Namespace} />];
    },
  },
  { title: "Namespace", sortBy: "Namespace", class: "wide dim", width: "140px", cell: (e) => e.Namespace },
  {
    title: "Index",
    class: "wide num",
    width: "88px",
    tooltip: () => "Permalink to all events at this Raft index",
    cell: (e) => <a href={`events?index=${e.Index}`}>#{e.Index}</a>,
  },
];

const timeParam = (name: string) => (Number(getParam(name)) ? new Date(Number(getParam(name))).toISOString() : "");

const formatTimeParam = (name: string) => formatTime(Number(getParam(name)) * 1e6);

export function EventsPage() {
  const [total, setTotal] = useState<number>();
  const topic = topics.includes(getParam("topic")) ? getParam("topic") : "";
  const search = getParam("search");
  const failuresOnly = getParam("bad") !== "";
  const index = Number(getParam("index")) || 0;
  const filter = [
    search && `(Summary contains ${filterString(search)} or Text contains ${filterString(search)})`,
    failuresOnly && "Bad == true",
    index && `Index == ${index}`,
  ]
    .filter(Boolean)
    .join(" and ");
  const narrowed = timeParam("from") || index;
  const clearFilters = () => ["search", "bad", "index", "topic", "from", "until"].forEach((name) => setParam(name, ""));
  return (
    <>
      <div class="title">
        <h1>Events</h1>
        {total !== undefined && <p>{pluralize(total, "event")}, newest first</p>}
      </div>
      <div class="stack">
        <Panel title="Last hour" note="changes above the line, failures below">
          <ActivityChart params={{ namespace: namespace.value, topic }} barURL={eventsURL} />
        </Panel>
        <div>
          <div class="toolbar">
            <input
              class="field"
              type="search"
              placeholder="Name, ID or reason"
              aria-label="Search events"
              value={search}
              onInput={(e) => setParam("search", e.currentTarget.value)}
            />
            <select
              class="field"
              aria-label="Topic"
              value={topic}
              onChange={(e) => setParam("topic", e.currentTarget.value)}
            >
              <option value="">All topics</option>
              {topics.map((t) => (
                <option key={t} value={t}>
                  {humanize(t)}s
                </option>
              ))}
            </select>
            <button class="btn" aria-pressed={failuresOnly} onClick={() => setParam("bad", failuresOnly ? "" : "1")}>
              Failures only
            </button>
            {narrowed !== 0 && narrowed !== "" && (
              <button class="btn" onClick={() => ["index", "from", "until"].forEach((name) => setParam(name, ""))}>
                {index ? `Index #${index}` : `From ${formatTimeParam("from")} to ${formatTimeParam("until")}`} ✕
              </button>
            )}
          </div>
          <PagedTable
            label="Events"
            defaultSort="-Index"
            columns={columns}
            onTotal={setTotal}
            id={(e) => `${e.Index}/${e.Topic}/${e.Key}`}
            path={query("v1/events", {
              stale: true,
              namespace: namespace.value,
              topic,
              filter,
              since: timeParam("from"),
              until: timeParam("until"),
            })}
            empty={
              <div class="empty">
                <b>No matching events</b>
                Each server retains up to 10,000 events since it last started.
                <div class="buttons">
                  <button class="btn" onClick={clearFilters}>
                    Clear filters
                  </button>
                </div>
              </div>
            }
          />
        </div>
      </div>
    </>
  );
}
