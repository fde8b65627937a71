// How the newest version of a job takes the place of the older ones, and how to steer that.
import { query, write } from "../api";
import { now } from "../live";
import type { AllocListItem, DeploymentView } from "../types";
import { count, span } from "../format";
import { Panel, Strip } from "./common";
import { Action } from "./dialog";
import { current, inNamespace } from "./jobactions";
import { Mark } from "./icons";

const steer = (d: DeploymentView, verb: string, body?: object) =>
  write(query(`v1/deployment/${verb}/${d.ID}`, { namespace: d.Namespace }), body);

/** What an ended one says is shown while its version is the job's: of a failure, what to do next. */
export function Rollout({ deployment: d, allocs }: { deployment: DeploymentView; allocs: AllocListItem[] }) {
  const going = d.Status === "running" || d.Status === "paused";
  if (!going && (d.Status !== "failed" || d.Recovered)) return null;
  const groups = Object.entries(d.TaskGroups ?? {});
  const older = (group: string) => allocs.filter((a) => current(a) && a.TaskGroup === group && a.JobVersion !== d.JobVersion).length;
  const canaries = groups.filter(([, g]) => g.DesiredCanaries > 0 && !g.Promoted);
  return (
    <Panel title="Roll-out" note={`of version ${d.JobVersion}${d.Status === "paused" ? ", paused" : ""}`}>
      <table>
        <colgroup><col style={{ width: "22%" }} /><col /><col style={{ width: "84px" }} /><col style={{ width: "64px" }} /><col class="wide" style={{ width: "110px" }} /></colgroup>
        <thead>
          <tr>
            <th scope="col">Group</th>
            <th scope="col">Progress</th>
            <th scope="col" class="num">Healthy</th>
            <th scope="col" class="num">Old</th>
            <th scope="col" class="wide num" title="It fails without progress until then">Deadline</th>
          </tr>
        </thead>
        <tbody>
          {groups.map(([name, g]) => (
            <tr key={name}>
              <td title={name}>{name}</td>
              <td>
                <Strip states={[["running", g.HealthyAllocs], ["failed", g.UnhealthyAllocs],
                  ["pending", Math.max(0, g.PlacedAllocs - g.HealthyAllocs - g.UnhealthyAllocs)], ["complete", older(name)]]} />
              </td>
              <td class="num">{count(g.HealthyAllocs)} of {count(g.DesiredTotal)}</td>
              <td class="num">{count(older(name))}</td>
              <td class="wide num dim">{g.RequireProgressBy ? `in ${span(g.RequireProgressBy / 1e6 - now.value)}` : ""}</td>
            </tr>
          ))}
        </tbody>
      </table>
      <p class="say">
        <Mark state={going ? "pending" : "failed"} />
        <span>{canaries.some(([, g]) => g.Ready) ? "The canaries are healthy and wait for you." : d.StatusDescription || "It goes on by itself."}</span>
      </p>
      {going && <Steering d={d} canaries={canaries.length > 0} />}
    </Panel>
  );
}

function Steering({ d, canaries }: { d: DeploymentView; canaries: boolean }) {
  const command = (verb: string) => `drover deployment ${verb}${inNamespace(d.Namespace)} ${d.JobID}`;
  return (
    <div class="do foot">
      {canaries && (
        <Action label="Promote" needs="submit-job" of={d.Namespace} title={`Promote the canaries of version ${d.JobVersion}?`} command={command("promote")}
          run={() => steer(d, "promote", { All: true })}>
          They become ordinary allocations, and the older ones are replaced step by step.
        </Action>
      )}
      {d.Status === "paused" ? (
        <Action label="Resume" needs="submit-job" of={d.Namespace} title="Go on with the roll-out?" command={command("resume")} run={() => steer(d, "pause", { Pause: false })}>
          The next allocations are replaced.
        </Action>
      ) : (
        <Action label="Pause" needs="submit-job" of={d.Namespace} title="Pause the roll-out?" command={command("pause")} run={() => steer(d, "pause", { Pause: true })}>
          What runs goes on running, old and new; no further allocation is replaced until you resume.
        </Action>
      )}
      <Action label="Fail" needs="submit-job" of={d.Namespace} title={`Give up version ${d.JobVersion}?`} command={command("fail")} run={() => steer(d, "fail")}>
        Its allocations end, and those of the last version that worked return.
      </Action>
    </div>
  );
}
