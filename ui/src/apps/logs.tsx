// The logs of all processes and scheduled commands of an application, as one stream.
import { useMissingPermission } from "../auth";
import { Panel } from "../components/common";
import { Logs } from "../components/logs";
import { getParam, setParam } from "../router";
import type { ApplicationView, LogLine } from "../types";

/** With more processes than this, only the selected one has a filter button. The others are selected in their rows. */
const maxFilters = 10;
/** The limit of the logs route. */
const maxJobs = 200;
/** Labels are padded to at most this many characters, so that the messages align. */
const maxLabelWidth = 18;

/** A process or scheduled command. */
interface Part {
  Name: string;
  Job?: string;
  Group?: string;
  Wanted?: number;
}

function select(part?: Part) {
  setParam("process", part?.Group ? part.Name : "");
  setParam("command", part && !part.Group ? part.Name : "");
}

/** Shows only the logs of a process or command, and scrolls to them. */
export function showLogs(part?: Part) {
  select(part);
  document.getElementById("logs")?.scrollIntoView({ block: "nearest" });
}

export function LogsButton({ app, part }: { app: ApplicationView; part: Part }) {
  const denied = useMissingPermission("read-logs", app.Namespace);
  return (
    <button type="button" class="btn" disabled={denied !== ""} title={denied} onClick={() => showLogs(part)}>
      Logs{denied && <span class="sr"> {denied}</span>}
    </button>
  );
}

/** Replaces the group in a line's label, as in "app[1] proxy", with the name of its process or command. */
function labelOf(parts: Part[], l: LogLine): string {
  const [, group, index, task] = /^(.*)(\[\d+\])(.*)$/.exec(l.Name) ?? [];
  const part = parts.find((p) => (p.Group ? p.Job === l.Job && p.Group === group : l.Job?.startsWith(`${p.Job}/`)));
  if (!part) return l.Name;

  const isReplicated = (part.Wanted ?? 0) > 1 || index !== "[0]";
  return `${part.Name}${isReplicated ? index : ""}${task}`;
}

export function ApplicationLogs({ app }: { app: ApplicationView }) {
  const denied = useMissingPermission("read-logs", app.Namespace);
  const parts: Part[] = [...(app.Processes ?? []), ...(app.Commands ?? [])].filter((p) => p.Job);
  if (parts.length === 0) return null;
  if (denied) {
    return (
      <Panel title="Logs">
        <p class="summary">Reading logs {denied}.</p>
      </Panel>
    );
  }

  const selected = parts.find((p) => p.Name === getParam(p.Group ? "process" : "command"));
  const shown = selected ? [selected] : parts;
  const [job, ...others] = [...new Set(shown.map((p) => p.Job!))].sort();
  const streams = shown.reduce((n, p) => n + 2 * (p.Wanted ?? 3), 0);
  const filters = parts.length <= maxFilters ? parts : parts.filter((p) => p === selected);
  const labelWidths = shown.map((p) => p.Name.length + ((p.Wanted ?? 0) > 1 ? "[0]".length : 0));
  const width = Math.min(maxLabelWidth, Math.max(...labelWidths));
  return (
    <Logs
      source={{
        job: job!,
        with: others.slice(0, maxJobs),
        namespace: app.Namespace,
        group: selected?.Group,
        recent: true,
        streams,
      }}
      note={others.length > maxJobs ? `of the first ${maxJobs + 1} jobs` : undefined}
      nameOf={(l) => labelOf(parts, l).padEnd(width)}
    >
      {parts.length > 1 && filters.length > 0 && (
        <div class="toolbar log-filters">
          {[undefined, ...filters].map((p) => (
            <button key={p?.Name} type="button" class="btn" aria-pressed={p === selected} onClick={() => select(p)}>
              {p?.Name ?? "All"}
            </button>
          ))}
        </div>
      )}
    </Logs>
  );
}
