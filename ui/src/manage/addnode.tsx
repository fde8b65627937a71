// The dialog that invites a machine, shows the command that joins it, and shows the node arriving.
import { query, read, write } from "../api";
import { useSelf } from "../auth";
import { Status } from "../components/icons";
import { formatMiB } from "../format";
import { useQuery } from "../live";
import { nodeURL } from "../router";
import type { NewInvitation, NodeListItem } from "../types";
import { Copyable, DialogButton, DialogForm, flags, isWhole, SelectField, TextField, useCan, useForm } from "./form";

const newestNodes = (count: number, filter = "") =>
  query("v1/nodes", { sort: "-CreateIndex", per_page: count, filter });

export function AddNode() {
  const open = useSelf().data?.Open;
  if (!useCan("operator:write")) return null;
  return (
    <DialogButton label="Add a node">
      {open ? (
        <>
          <p class="dialog-body">
            This cluster is open, so it has no invitations. Start an agent on the machine, and list a server in the
            retry_join setting of its configuration.
          </p>
          <button class="btn" onClick={(e) => e.currentTarget.closest("dialog")?.close()}>
            Close
          </button>
        </>
      ) : (
        <InviteMachine />
      )}
    </DialogButton>
  );
}

function InviteMachine() {
  const mayInviteServers = useCan("acl:write");
  const { values: v, bind } = useForm({ role: mayInviteServers ? "" : "worker", count: "1", pool: "" });
  const pool = v.role === "worker" ? v.pool.trim() : "";
  const roles: [string, string][] = [
    ["", "Automatic"],
    ["worker", "Worker"],
    ["server", "Server"],
  ];
  const hints: Record<string, string> = {
    "": "A server while the cluster has fewer than it needs, and otherwise a worker.",
    worker: "Runs allocations.",
    server: "Votes in elections, stores the cluster's state, and runs allocations.",
  };
  const run = async () => {
    const before = (await read<NodeListItem[]>(newestNodes(1))).data?.[0]?.CreateIndex ?? 0;
    const request = { Role: v.role, Uses: +v.count, TTL: 3600e9, Pool: pool };
    return <Arrivals invitation={await write<NewInvitation>("v1/invitations", request)} after={before} />;
  };
  const valid = isWhole(v.count, 1);
  return (
    <DialogForm
      submit="Create join command"
      ready={valid}
      run={run}
      command={`drover invite${flags({ [v.role]: v.role !== "", pool, uses: v.count, ttl: "1h" })}`}
    >
      <SelectField
        label="Role"
        {...bind("role")}
        hint={hints[v.role]}
        options={roles.filter(([role]) => mayInviteServers || role === "worker")}
      />
      <div class="pair">
        <TextField label="Number of machines" {...bind("count")} problem={!valid && "Enter a number above 0."} />
        {v.role === "worker" && <TextField label="Node pool" placeholder="default" {...bind("pool")} />}
      </div>
    </DialogForm>
  );
}

const maxArrivals = 10;

/** Shows the join command, and the nodes that were created after a Raft index. */
function Arrivals({ invitation: i, after }: { invitation: NewInvitation; after: number }) {
  const { data } = useQuery<NodeListItem[]>(newestNodes(maxArrivals), 2_000);
  const arrived = (data ?? []).filter((n) => n.CreateIndex > after);
  return (
    <>
      <p>Install Drover on the machine, then run this as root:</p>
      <Copyable text={`drover join ${i.Server.replace(/:4647$/, "")} --token ${i.Token} --service`} />
      <p>The command is shown only now, and expires in an hour. Anyone who has it can join a machine to the cluster.</p>
      <div role="status" class="entries wrapped">
        {arrived.map((n) => (
          <Status key={n.ID} state={n.Status === "ready" ? "running" : "pending"}>
            <a class="underline" href={nodeURL(n.ID)}>
              {n.Name}
            </a>{" "}
            has joined and is {n.Status}, with {formatMiB(n.FreeMB)} of free memory.
          </Status>
        ))}
        {arrived.length < Math.min(i.Uses, maxArrivals) && (
          <Status state="pending">Waiting for {arrived.length > 0 ? "the next" : "the"} node…</Status>
        )}
      </div>
    </>
  );
}
