// The page of a variable: its items, its versions and the jobs that use it.
import "../variables/variables.css";
import { useState } from "preact/hooks";
import { request, write } from "../api";
import { missingPermission, useSelf } from "../auth";
import { Ago, ErrorPanel, Panel } from "../components/common";
import { Action } from "../components/dialog";
import { type Column, Table } from "../components/table";
import { formatCount, formatList, pluralize } from "../format";
import { useQuery } from "../live";
import { jobURL, navigate, parseNamespacedID } from "../router";
import type { VariableInfo, VariableMetadata } from "../types";
import { AffectedJobs, allows, describeEffect, readItems, useVariableInfo } from "../variables/common";
import { NoAccess, variableCommand, variablePath, type VariableRef } from "../variables/common";
import { EditVariable, NewVariable } from "../variables/form";

const maxJobs = 50;

/** The id has the same form as a job's, "app/db@default". */
export function VariablePage({ id }: { id: string }) {
  const { name, namespace } = parseNamespacedID(id);
  const ref = { Path: name, Namespace: namespace };
  const { data: self } = useSelf(namespace);
  const denied = missingPermission(self, "variables") !== "";
  const { data: info, error: infoError } = useVariableInfo(self && !denied ? ref : null);
  const listable = allows(info, "list");
  const { data: versions, error } = useQuery<VariableMetadata[]>(listable ? variablePath("vars/history", ref) : null);
  const latest = versions?.[0];
  const missing = error?.code === "not_found";
  const failure = info ? !versions && !missing && error : infoError;
  return (
    <>
      <ul class="crumbs">
        <li>
          <a href="variables">Variables</a>
        </li>
        <li>{namespace}</li>
      </ul>
      <div class="title">
        <h1>{name}</h1>
        {latest && (
          <p>
            version {latest.Version}, written <Ago at={latest.ModifyTime} /> ago
          </p>
        )}
        <div class="buttons actions">
          {latest && allows(info, "write") && <EditVariable variable={latest} info={info!} />}
          {latest && allows(info, "destroy") && <Delete versions={versions!} info={info!} />}
          {missing && allows(info, "write") && <NewVariable namespaces={[namespace]} initialPath={name} />}
        </div>
      </div>
      {denied && <NoAccess />}
      {failure && <ErrorPanel error={failure} />}
      {info && !listable && <p class="panel empty">Your token does not grant access to this variable.</p>}
      {info && (latest || missing) && (
        <div class="cols">
          {versions ? (
            <Contents versions={versions} info={info} />
          ) : (
            <p class="panel empty">
              <b>This variable does not exist</b>
              Tasks that need it wait until it is created.
            </p>
          )}
          <Users variable={ref} info={info} />
        </div>
      )}
    </>
  );
}

/** The items of one version, or the error that reading them gave. */
interface Revealed {
  version: number;
  latest: number; // the newest version at the time
  items?: Record<string, string>;
  error?: Error;
}

function Contents({ versions, info }: { versions: VariableMetadata[]; info: VariableInfo }) {
  const latest = versions[0]!;
  const [last, setRevealed] = useState<Revealed>();
  const revealed = last?.latest === latest.Version ? last : undefined; // a write hides the outdated values
  const reveal = (version: number) =>
    readItems(latest, version).then(
      (items) => setRevealed({ version, latest: latest.Version, items }),
      (error) => setRevealed({ version, latest: latest.Version, error }),
    );
  const readable = allows(info, "read");
  const columns: Column<VariableMetadata>[] = [
    { title: "Version", cell: (v) => (v === latest ? `${v.Version}, current` : v.Version) },
    { title: "Age", class: "dim", width: "84px", cell: (v) => <Ago at={v.ModifyTime} /> },
    {
      title: "Actions",
      hideTitle: true,
      width: "184px",
      cell: (v) =>
        v !== latest && (
          <div class="buttons version-actions">
            {readable && (
              <button class="btn" aria-label={`View version ${v.Version}`} onClick={() => reveal(v.Version)}>
                View
              </button>
            )}
            {allows(info, "write") && <Revert version={v} info={info} />}
          </div>
        ),
    },
  ];
  const toggle = (
    <button class="btn" onClick={() => (revealed ? setRevealed(undefined) : reveal(latest.Version))}>
      {revealed ? "Hide" : "Reveal"}
    </button>
  );
  const note = revealed && `version ${revealed.version}${revealed.version === latest.Version ? "" : ", not current"}`;
  return (
    <div class="stack">
      <Panel title="Items" note={note} end={readable && toggle}>
        {revealed?.items ? (
          <Values items={revealed.items} />
        ) : (
          <p class="summary" role="status">
            {revealed?.error?.message ??
              (readable
                ? "The items are hidden. Revealing them is recorded in the audit log."
                : "Your token does not allow reading the items.")}
          </p>
        )}
        {latest.Lock && <p class="summary">The variable is locked. Only the holder of the lock can write it.</p>}
      </Panel>
      <Panel title="History" note="the last 10 versions are kept">
        <Table columns={columns} rows={versions} id={(v) => String(v.Version)} />
      </Panel>
    </div>
  );
}

function Values({ items }: { items: Record<string, string> }) {
  const [status, setStatus] = useState<[key: string, label: string]>();
  const copy = (key: string, value: string) =>
    navigator.clipboard.writeText(value).then(
      () => setStatus([key, "Copied"]),
      () => setStatus([key, "Copy failed"]),
    );
  return (
    <dl class="values">
      {Object.entries(items).map(([key, value]) => (
        <div key={key}>
          <dt>{key}</dt>
          <dd>
            <pre class="mono">{value}</pre>
            {isSecureContext && (
              <button class="btn" onClick={() => copy(key, value)}>
                {status?.[0] === key ? status[1] : "Copy"}
                <span class="sr"> {key}</span>
              </button>
            )}
          </dd>
        </div>
      ))}
    </dl>
  );
}

function Users({ variable, info }: { variable: VariableRef; info: VariableInfo }) {
  if (info.JobsHidden) return null;
  const jobs = info.Jobs ?? [];
  return (
    <Panel title="Used by" note={jobs.length > 0 && "and what a change does"}>
      {jobs.length === 0 && <p class="summary">No job uses this variable.</p>}
      {jobs.slice(0, maxJobs).map((u) => (
        <p key={u.JobID} class="summary">
          <span>
            <a href={jobURL(u.JobID, variable.Namespace)}>
              <b>{u.JobID}</b>
            </a>
            : {describeEffect(u)}
          </span>
        </p>
      ))}
      {jobs.length > maxJobs && <p class="summary">and {formatCount(jobs.length - maxJobs)} more</p>}
    </Panel>
  );
}

const Revert = ({ version: v, info }: { version: VariableMetadata; info: VariableInfo }) => (
  <Action
    label="Revert"
    title={`Revert ${v.Path} to version ${v.Version}?`}
    command={variableCommand("revert", v, [String(v.Version)])}
    run={() => write(variablePath("vars/revert", v, { version: v.Version }))}
  >
    <p>The items of version {v.Version} are written as a new version. The current items stay in the history.</p>
    <AffectedJobs info={info} />
  </Action>
);

function Delete({ versions, info }: { versions: VariableMetadata[]; info: VariableInfo }) {
  const v = versions[0]!;
  const jobs = (info.Jobs ?? []).map((u) => u.JobID);
  return (
    <Action
      label="Delete"
      danger
      title={`Delete ${v.Path}?`}
      command={variableCommand("purge", v)}
      run={async () => {
        await request(variablePath("var", v, { cas: v.ModifyIndex }), { method: "DELETE" });
        navigate("variables");
      }}
    >
      <p class="loss">
        The variable and its {pluralize(versions.length, "stored version")} are lost permanently.
        {jobs.length > 0 && ` New allocations of ${formatList(jobs)} may not start without it.`}
      </p>
      {jobs.length > 0 && <p>Running tasks keep the files that they already have.</p>}
    </Action>
  );
}
