import "./servers.css";
import { query, request, write } from "../api";
import { now, useView } from "../live";
import { useOverview } from "../overview";
import { Ago, Panel, Say, Trouble } from "../components/common";
import { Action } from "../components/dialog";
import { Mark, Status } from "../components/icons";
import type { AgentSelf, ClusterHealth, RecoveryView, ServerHealth } from "../types";
import { count, counted, span } from "../format";

const every = 3_000; // how old the figures of a server may be

export function ServersPage() {
  const { data, error } = useOverview();
  if (!data) return error ? <Trouble error={error} /> : null;
  const c = data.Cluster;
  const servers = c.Servers ?? [];
  const needed = Math.floor(c.Voters / 2) + 1;
  const enough = servers.filter((s) => s.Alive && s.Voter).length >= needed; // to choose a leader, in a moment
  return (
    <>
      <div class="title">
        <h1>Servers</h1>
        <p>{c.Leader ? `${c.Leader} leads.` : enough ? "They are choosing a leader." : "They have no leader."} {mayFail(c)}</p>
        <div class="do actions">
          <a class="btn" href={query("../v1/operator/snapshot", { stale: !c.Leader })} download={`${c.Name}.snap`}
            title="drover operator snapshot save backup.snap">
            Download a backup
          </a>
        </div>
      </div>
      {!c.Leader && !enough && <FirstAid />}
      <Panel title="Who decides" note={`${counted(c.Voters, "vote")}, ${needed} needed`}>
        <table>
          <colgroup><col /><col /><col class="wide" /><col class="wide" /><col class="wide" /><col class="act" /></colgroup>
          <thead>
            <tr>
              <th scope="col">Server</th><th scope="col">State</th><th scope="col" class="wide num">Behind the leader</th>
              <th scope="col" class="wide num">Heard of it</th><th scope="col" class="wide">Version</th><th scope="col" class="last"><span class="sr">Actions</span></th>
            </tr>
          </thead>
          <tbody>{servers.map((s) => <Row key={s.ID} server={s} cluster={c} />)}</tbody>
        </table>
        <Say state={c.Voters < 3 ? "blocked" : "complete"}>
          {c.Voters < 3 ? "Three servers survive the loss of one. Start more agents as servers: they join by themselves." :
            "What runs goes on running whatever happens to the servers; only changes need them."}
        </Say>
      </Panel>
    </>
  );
}

function mayFail(c: ClusterHealth): string {
  if (!c.Leader) return "";
  if (c.Voters === 1) return "Nothing replaces it.";
  return c.MayFail > 0 ? `${c.MayFail} may fail before nothing can be changed any more.` : "None may fail: the next loss stops all changes.";
}

/** What a server says of itself; nothing of one that does not answer. */
const useSelf = (s?: ServerHealth) => useView<AgentSelf>(s?.Alive ? query("v1/agent/self", { server_id: s.ID }) : null, every).data;

function Row({ server: s, cluster: c }: { server: ServerHealth; cluster: ClusterHealth }) {
  const self = useSelf(s);
  const leader = useSelf(c.Servers?.find((o) => o.Leader));
  const raft = self?.Stats?.["raft"];
  const behind = Math.max(0, Number(leader?.Stats?.["raft"]?.["applied_index"]) - Number(raft?.["applied_index"]));
  const state = !s.Alive ? "lost" : s.Voter ? "running" : "pending";
  return (
    <tr>
      <td><b>{s.Name}</b></td>
      <td>
        <Status state={state}>
          {!s.Alive ? "does not answer" : s.Leader ? "leads" : s.Voter ? "follows" : "catches up, no vote yet"}
          {s.Full && ", its disk is nearly full"}
        </Status>
      </td>
      <td class="wide num">{s.Leader ? "–" : Number.isNaN(behind) ? "unknown" : behind < 3 ? "nothing" : counted(behind, "entry", "entries")}</td>
      <td class="wide num">{s.Leader || !raft ? "–" : `${span(Number(raft["last_contact_seconds"]) * 1000)} ago`}</td>
      <td class="wide">{self?.Version}</td>
      <td class="last">
        {s.Alive && s.Voter && !s.Leader && c.Leader && <Lead server={s} leader={c.Leader} />}
        {!s.Alive && c.Leader && <Remove server={s} cluster={c} />}
      </td>
    </tr>
  );
}

const Lead = ({ server: s, leader }: { server: ServerHealth; leader: string }) => (
  <Action label="Let it lead" needs="operator:write" title={`Let ${s.Name} lead?`} command={`drover operator raft transfer-leadership --peer-id ${s.Name}`}
    run={() => write("v1/operator/raft/transfer-leadership", { ID: s.ID })}>
    {leader} hands over at once. Changes wait for less than a second; what runs notices nothing.
  </Action>
);

const Remove = ({ server: s, cluster: c }: { server: ServerHealth; cluster: ClusterHealth }) => (
  <Action label="Remove" needs="node:write" title={`Is ${s.Name} gone for good?`} command={`drover node remove ${s.Name}`}
    run={() => request(`v1/node/${s.ID}`, { method: "DELETE" })}>
    It loses its vote and its key, and its allocations are replaced. The cluster then has {counted(c.Voters - 1, "voter")}. If it is
    only restarting, cancel: a removed machine cannot come back by itself.
  </Action>
);

/** What to do when too few servers are left to decide. */
function FirstAid() {
  const { data: v } = useView<RecoveryView>("v1/operator/recover", every);
  const silent = (v?.Servers ?? []).filter((s) => s.Voter && s.State === "does not answer");
  return (
    <section class="panel aid" aria-label="First aid">
      <div class="head"><h2><Mark state="failed" /> Too few servers answer</h2></div>
      <ol>
        <li>
          <b>Bring back {silent.length > 0 ? silent.map((s) => s.Name || s.Address).join(" or ") : "the silent servers"}.</b> That
          loses nothing: start their agents, or mend the network between them. What runs goes on meanwhile.
        </li>
        <li>
          <b>If most of them are gone for good,</b> one that is left can go on alone. Look at what that would mean first:
          <pre class="out">drover operator recover --dry-run --address {location.origin}</pre>
          {v && <Survey view={v} />}
        </li>
      </ol>
    </section>
  );
}

function Survey({ view: v }: { view: RecoveryView }) {
  return (
    <>
      <p>
        {v.Name} would lead alone, with all it knows up to entry {count(v.LastIndex)}
        {v.InTouch > 0 && now.value > 0 && <> (in touch <Ago at={v.InTouch} /> ago)</>}:
      </p>
      <ul>
        {(v.Risks ?? []).map((r) => <li key={r}>{r}</li>)}
        {(v.Refusals ?? []).map((r) => <li key={r} class="failed">Not now: {r}</li>)}
      </ul>
    </>
  );
}
