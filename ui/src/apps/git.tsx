// The Git source of a stack: its commits, the result of its last sync, and syncing and pausing it.
import { ApiError, query, request, write } from "../api";
import { Ago, ErrorPanel, Panel, Summary } from "../components/common";
import { Action } from "../components/dialog";
import { type State, Status } from "../components/icons";
import { capitalize, formatList, shellQuote } from "../format";
import { namespaceFlag } from "../jobs/address";
import { useQuery } from "../live";
import type { ApplicationView, SourceRun, StackSourceView } from "../types";
import { shortCommit } from "./history";

const syncTimeout = 15 * 60_000; // that of the route

const states: Record<string, State> = {
  waiting: "pending",
  deploying: "pending",
  deployed: "running",
  rejected: "failed",
  failed: "failed",
};

const pausedBy: Record<string, string> = {
  restore: " by a restore of the cluster",
  revert: " by a rollback",
  plan: " until you confirm the plan",
};

const stackPath = (app: ApplicationView, tail: string, params = {}) =>
  query(`v1/stack/${encodeURIComponent(app.Name)}/${tail}`, { namespace: app.Namespace, ...params });

const Commit = ({ id }: { id?: string }) =>
  id ? (
    <code class="mono" title={id}>
      {shortCommit(id)}
    </code>
  ) : (
    <>None</>
  );

export function GitSource({ app }: { app: ApplicationView }) {
  const { data: src, error } = useQuery<StackSourceView>(stackPath(app, "source", { stale: true }), 5_000);
  if (!src) return error ? <ErrorPanel error={error} /> : <p class="panel empty git">Loading…</p>;

  const { LastRun: run, Failure: failure, Settings: settings } = src;
  const state = states[src.Result] ?? "blocked";
  const isUnproven = app.Commit && run?.Commit.startsWith(app.Commit) && run.Applied && src.Result !== "deployed";
  const warnings = [
    src.Paused && `Paused${pausedBy[src.Paused] ?? ""}: new commits are not applied`,
    src.Drift && `Changed since the last sync: ${formatList(src.Drift)}`,
    src.StatusError && `The forge refused the commit status: ${src.StatusError}`,
    ...(run?.Warnings ?? []),
  ].filter((w): w is string => Boolean(w));
  return (
    <div class="git">
      <Panel title="Git" end={<Actions app={app} src={src} />}>
        <dl>
          <div>
            <dt>{isUnproven ? "Applied commit" : "Running commit"}</dt>
            <dd>{app.Commit || app.Release == null ? <Commit id={app.Commit} /> : "Changed outside Git"}</dd>
          </div>
          <div>
            <dt>Newest commit</dt>
            <dd>
              <Commit id={run?.Commit} />
            </dd>
          </div>
          <div>
            <dt>Last sync</dt>
            <dd>
              <Status state={state}>
                {capitalize(src.Result)}
                {run && <Ago prefix=", " at={run.Time} />}
                {run && " ago"}
              </Status>
            </dd>
          </div>
          <div>
            <dt>Branch</dt>
            <dd>{settings.Branch}</dd>
          </div>
          <div>
            <dt>Repository</dt>
            <dd>
              {settings.URL}
              {settings.Path && settings.Path !== "." && `, directory ${settings.Path}`}
            </dd>
          </div>
        </dl>
        {failure && (
          <Summary state="failed">
            Syncing has been failing for <Ago at={failure.Since} />, and is retried: {failure.Error}
          </Summary>
        )}
        {src.Reason && <Summary state={state === "running" ? "blocked" : state}>{capitalize(src.Reason)}</Summary>}
        {warnings.map((w) => (
          <Summary key={w} state="blocked">
            {capitalize(w)}
          </Summary>
        ))}
        {run?.Output && (
          <details open={state === "failed" || src.Paused === "plan"}>
            <summary>{src.Paused === "plan" ? "Plan" : "Output of the last sync"}</summary>
            <pre class="output" tabIndex={0}>
              {run.Output}
            </pre>
          </details>
        )}
      </Panel>
    </div>
  );
}

async function sync(app: ApplicationView) {
  const res = await request(stackPath(app, "sync"), { method: "PUT", signal: AbortSignal.timeout(syncTimeout) });
  const run = (await res.json()) as SourceRun;
  if (!run.Error) return;

  const result = run.Applied ? "was applied, but a later step failed" : "was not applied";
  throw new ApiError("conflict", `Commit ${shortCommit(run.Commit)} ${result}: ${run.Error}`);
}

function Actions({ app, src }: { app: ApplicationView; src: StackSourceView }) {
  const action = (verb: string) => ({
    capability: "submit-job",
    namespace: app.Namespace,
    title: `${capitalize(verb)} ${app.Name}?`,
    command: `drover stack ${verb}${namespaceFlag(app.Namespace)} ${shellQuote(app.Name)}`,
  });
  if (src.Paused) {
    return (
      <Action key="resume" label="Resume" {...action("resume")} run={() => write(stackPath(app, "resume"))}>
        {src.Paused === "plan"
          ? "This confirms the plan, and applies the newest commit now."
          : "If the directory has changed since the last sync, the newest commit is applied now."}
      </Action>
    );
  }
  return (
    <span class="buttons">
      <Action label="Sync now" {...action("sync")} run={() => sync(app)}>
        <p>This applies the newest commit of {src.Settings.Branch}, even if its directory has not changed.</p>
        {src.Drift && <p class="loss">It undoes rollbacks and other manual changes: {formatList(src.Drift)}.</p>}
      </Action>
      <Action label="Pause" {...action("pause")} run={() => write(stackPath(app, "pause"))}>
        The application keeps running, and new commits are not applied until you resume it.
      </Action>
    </span>
  );
}
