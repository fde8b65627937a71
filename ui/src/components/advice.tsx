// Recommended CPU and memory for the tasks of a job.
import { query } from "../api";
import { useQuery } from "../live";
import type { JobView, ResourceAdvice, TaskAdvice } from "../types";
import { capitalize, formatCount, formatDuration } from "../format";
import { Panel } from "./common";

// Every request makes the nodes read their usage history, so it is repeated rarely.
const pollInterval = 300_000;
const minInterval = 30_000;

export function Advice({ job }: { job: JobView }) {
  const path = query("v1/advice", { job: job.ID, namespace: job.Namespace, stale: true });
  const { data, error } = useQuery<TaskAdvice[]>(path, pollInterval, minInterval);
  if (!data?.length && !error) return null;
  return (
    <Panel title="Resource advice">
      {data ? (
        <ul class="advice">
          {data.map((t) => (
            <Task key={`${t.TaskGroup}/${t.Task}`} advice={t} showGroup={(job.TaskGroups?.length ?? 0) > 1} />
          ))}
        </ul>
      ) : (
        <p class="hint">Not available: {error!.message}.</p>
      )}
    </Panel>
  );
}

function Task({ advice: t, showGroup }: { advice: TaskAdvice; showGroup: boolean }) {
  const advised = t.CPU.Advised > 0 || t.Memory.Advised > 0;
  return (
    <li>
      <h3>
        <b>{showGroup ? `${t.TaskGroup}.${t.Task}` : t.Task}</b>
        {advised && <small>{formatDuration(t.History / 1e6)} of history</small>}
      </h3>
      <Resource name="Memory" usage="peak" advice={t.Memory} />
      <Resource name="CPU" usage="95th percentile" advice={t.CPU} />
      {t.Notes?.map((note) => (
        <p key={note} class="dim">
          {capitalize(note)}.
        </p>
      ))}
    </li>
  );
}

function Resource({ name, usage, advice: r }: { name: string; usage: string; advice: ResourceAdvice }) {
  if (r.Advised === 0) return null;
  const amount = (n: number) => `${formatCount(n)} ${r.Unit}`;
  return (
    <p>
      {name}: {r.Advised === r.Reserved ? "keep " : `${formatCount(r.Reserved)} → `}
      <b>{amount(r.Advised)}</b>
      <span class="dim">
        {capitalize(usage)} {amount(r.Used)}.{r.Frees > 0 && ` Frees ${amount(r.Frees)} in total.`}
        {r.Frees < 0 && ` Needs ${amount(-r.Frees)} more in total.`}
      </span>
    </p>
  );
}
