// The audit log: who did what, and what was denied.
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { query } from "../api";
import { formatAction } from "../auditaction";
import { useMissingPermission, useSelf } from "../auth";
import { ErrorPanel, Summary } from "../components/common";
import { Status } from "../components/icons";
import { type Column, Pager, pageSize, Table } from "../components/table";
import { capitalize, formatCount, pluralize, shortID } from "../format";
import { useQuery } from "../live";
import { CheckField } from "../manage/form";
import { Search } from "../manage/list";
import { getParam, jobURL, setParam } from "../router";
import type { AuditLine, AuditLog } from "../types";

/** The number of records that are read at first, and the most that the API returns. */
const [someRecords, allRecords] = [500, 10_000];

type Row = AuditLine & { id: string };

const formatTime = (l: AuditLine) =>
  new Date(l.Time).toLocaleString([], { dateStyle: "medium", timeStyle: "medium", hourCycle: "h23" });

function Subject({ text = "" }: { text?: string }) {
  const job = /^job ([\w-]+)\/(\S+)$/.exec(text);
  return job ? (
    <a class="underline" href={jobURL(job[2]!, job[1]!)}>
      {text}
    </a>
  ) : (
    <>{text}</>
  );
}

const columns: Column<Row>[] = [
  { title: "Time", class: "wide", width: "200px", cell: (l) => <time dateTime={l.Time}>{formatTime(l)}</time> },
  { title: "Actor", class: "wide", width: "20%", cell: (l) => l.Actor },
  {
    title: "Action",
    tooltip: (l) => l.Action,
    cell: (l) => (
      <>
        {l.Error ? <Status state="failed">{formatAction(l.Action)} denied</Status> : formatAction(l.Action)}
        {l.Error && <small>{capitalize(l.Error.split("; ")[0]!)}</small>}
        <small class="narrow">{l.Actor}</small>
        <small class="narrow">{formatTime(l)}</small>
      </>
    ),
  },
  { title: "Object", cell: (l) => <Subject text={l.Object} /> },
];

export function AuditPage() {
  const { data: self } = useSelf();
  const denied = useMissingPermission("operator:read");
  return (
    <>
      <div class="title">
        <h1>Audit log</h1>
        <p>Performed and denied actions, newest first</p>
      </div>
      {denied ? <p class="panel empty">Reading the audit log {denied}.</p> : self && <Records />}
    </>
  );
}

function Records() {
  const [actor, search, onlyDenied] = [getParam("actor"), getParam("search").toLowerCase(), getParam("denied") !== ""];
  const [page, setPage] = useState(0);
  useEffect(() => setPage(0), [actor, search, onlyDenied]);
  // The server filters only by actor, so the other filters and the last pages need all records.
  const tail = search || onlyDenied || (page + 1) * pageSize >= someRecords ? allRecords : someRecords;
  const result = useQuery<AuditLog>(query("v1/audit", { actor, tail }), 30_000, tail === allRecords ? 15_000 : 3_000);
  const shown = useRef(result);
  if (result.data || result.error) shown.current = result;
  const { data, error } = shown.current;
  const rows = useMemo(() => {
    const text = (l: AuditLine) => [l.Action, formatAction(l.Action), l.Object, l.Error].join("\n").toLowerCase();
    return (data?.Lines ?? [])
      .map((l, i) => ({ ...l, id: `${i}` }))
      .filter((l) => (!onlyDenied || l.Error) && (!search || text(l).includes(search)))
      .reverse();
  }, [data, search, onlyDenied]);
  return (
    <>
      <div class="toolbar">
        <Search label="Action or object" />
        <Search label="Actor" param="actor" />
        <CheckField label="Denied only" value={onlyDenied} set={(on) => setParam("denied", on ? "1" : "")} />
      </div>
      {!data && error && <ErrorPanel error={error} />}
      {data && (
        <section class="panel wrapped" aria-label="Records">
          {rows.length > 0 ? (
            <Table columns={columns} rows={rows.slice(page * pageSize, (page + 1) * pageSize)} id={(l) => l.id} />
          ) : (
            <p class="empty">No matching records.</p>
          )}
          <Pager page={page} total={rows.length} set={setPage} />
          {data.Lines?.length === allRecords && (
            <Summary state="blocked">Only the latest {formatCount(allRecords)} records were read.</Summary>
          )}
          {data.Silent && (
            <Summary state="blocked">
              Records may be missing, because {pluralize(data.Silent.length, "server")} did not respond:{" "}
              {data.Silent.map(shortID).join(", ")}.
            </Summary>
          )}
        </section>
      )}
    </>
  );
}
