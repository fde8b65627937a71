// Tokens and invitations. A secret is shown once, in the dialog that creates it.
import { query, request, write } from "../api";
import { useSelf } from "../auth";
import { Ago, Panel } from "../components/common";
import { Action } from "../components/dialog";
import type { Column } from "../components/table";
import { pluralize, shortID } from "../format";
import { useQuery } from "../live";
import { AddNode } from "../manage/addnode";
import { clientAddresses, Environment, remoteBase } from "../manage/environment";
import {
  CheckField,
  Copyable,
  DialogButton,
  DialogForm,
  flags,
  SelectField,
  TextField,
  useCan,
  useForm,
} from "../manage/form";
import { actionColumn, List, Search, searchFilter, Until } from "../manage/list";
import { useOverview } from "../overview";
import type { ACLPolicyView, ACLTokenView, InvitationView, NewACLToken, NewInvitation } from "../types";

export function TokensPage() {
  const { data: self } = useSelf();
  const [mayRead, mayWrite] = [useCan("acl:read"), useCan("acl:write")];
  const [mayList, mayRevoke] = [useCan("operator:read"), useCan("operator:write")];
  if (!self) return null;
  return (
    <>
      <div class="title">
        <h1>Tokens</h1>
        <p>Who can use this cluster, and who is invited</p>
        {!self.Open && (
          <div class="buttons actions">
            <AddNode />
            {mayWrite && (
              <>
                <DialogButton label="Create token">
                  <CreateToken />
                </DialogButton>
                <DialogButton label="Invite a user" primary>
                  <InviteUser />
                </DialogButton>
              </>
            )}
          </div>
        )}
      </div>
      {self.Open ? (
        <div class="panel empty">
          <b>This cluster has no access control</b>
          To require tokens, run <code class="mono">drover operator secure</code> on a server.
        </div>
      ) : (
        <div class="stack">
          {self.Issuer && (
            <p class="dim">
              Tokens and invitations that you create end with your login at {self.Issuer}. For lasting ones, use sudo on
              a server.
            </p>
          )}
          <Panel title="Tokens" end={mayRead && <Search label="Search by name" />}>
            {mayRead ? (
              <List<ACLTokenView>
                path={query("v1/acl/tokens", { sort: "Name", filter: searchFilter("Name", "AccessorID") })}
                columns={tokenColumns(self.AccessorID, mayWrite)}
                id={(t) => t.AccessorID}
                empty="No matching tokens."
              />
            ) : (
              <p class="empty">Listing tokens requires acl:read, which your token does not grant.</p>
            )}
          </Panel>
          <Panel title="Invitations">
            {mayList ? (
              <List<InvitationView>
                path="v1/invitations?sort=Expires"
                columns={mayRevoke ? [...invitationColumns, revokeInvitation] : invitationColumns}
                id={(i) => i.ID}
                empty="No open invitations."
              />
            ) : (
              <p class="empty">Listing invitations requires operator:read, which your token does not grant.</p>
            )}
          </Panel>
        </div>
      )}
    </>
  );
}

const timestamp = (text: string) => Date.parse(text) * 1e6;
const nameOf = (t: ACLTokenView) => t.Name || `token ${shortID(t.AccessorID)}`;
const permissionsOf = (t: ACLTokenView) =>
  t.Type === "management" ? "management" : [...(t.Policies ?? []), ...(t.Roles ?? [])].join(", ");

function tokenColumns(own: string, mayRevoke: boolean): Column<ACLTokenView>[] {
  const kinds: Record<string, string> = { session: "browser session", "one-time": "login link" };
  const columns: Column<ACLTokenView>[] = [
    {
      title: "Name",
      cell: (t) => (
        <>
          <b>{nameOf(t)}</b> {t.AccessorID === own && <span class="tag">you</span>}
          <small class="narrow">{permissionsOf(t) || kinds[t.Type]}</small>
        </>
      ),
    },
    { title: "Accessor ID", class: "wide mono", width: "120px", cell: (t) => shortID(t.AccessorID) },
    { title: "Policies and roles", class: "wide", cell: (t) => permissionsOf(t) || kinds[t.Type] },
    { title: "Age", class: "wide num", width: "80px", cell: (t) => <Ago at={timestamp(t.CreateTime)} /> },
    {
      title: "Expires",
      class: "num",
      width: "96px",
      cell: (t) => (t.ExpirationTime ? <Until at={timestamp(t.ExpirationTime)} /> : "never"),
    },
  ];
  const revoke = actionColumn<ACLTokenView>("116px", (t) => (
    <Action
      label="Revoke"
      danger
      title={`Revoke the token of ${nameOf(t)}?`}
      command={`drover acl token delete ${t.AccessorID}`}
      run={() => request(`v1/acl/token/${t.AccessorID}`, { method: "DELETE" })}
    >
      <p>
        Everyone who uses this token loses access within a second. Its browser sessions, terminals and log streams are
        closed. This cannot be undone. Jobs keep running.
      </p>
      {t.AccessorID === own && <p class="failed">You are logged in with this token, so you will be logged out.</p>}
    </Action>
  ));
  return mayRevoke ? [...columns, revoke] : columns;
}

function inviteeOf(i: InvitationView): string {
  if (i.Role === "user") return `${i.User} (${(i.Policies ?? []).join(", ")})`;
  const pool = i.Pool && i.Pool !== "default" && i.Role === "worker" ? ` in pool ${i.Pool}` : "";
  return i.Role === "server" || i.Role === "worker" ? `${i.Role}s${pool}` : "servers or workers";
}

const invitationColumns: Column<InvitationView>[] = [
  { title: "For", cell: inviteeOf },
  { title: "ID", class: "wide mono", width: "160px", cell: (i) => i.ID },
  { title: "Uses left", class: "wide num", width: "100px", cell: (i) => (i.Uses < 0 ? "unlimited" : i.Uses) },
  { title: "Expires", class: "num", width: "96px", cell: (i) => <Until at={i.Expires} /> },
];

const revokeInvitation = actionColumn<InvitationView>("116px", (i) => (
  <Action
    label="Revoke"
    danger
    title={`Revoke the invitation for ${inviteeOf(i)}?`}
    command={`drover invite revoke ${i.ID}`}
    run={() => request(`v1/invitation/${encodeURIComponent(i.ID)}`, { method: "DELETE" })}
  >
    The command that contains it stops working. Nodes and users that have already used it keep their access.
  </Action>
));

/** The built-in policies that can be limited to one namespace. */
const scopable = ["ci", "developer", "deployer", "viewer"];

/** The built-in policy that extends another to jobs with access to the nodes. Alone, it runs no job. */
const hostAccess = "host-access";

const policyFlags = (policies: string[]) => policies.map((policy) => flags({ policy })).join("");

/** The fields that a token and an invited user share. */
function useGrant(placeholder: string, initialPolicy: string) {
  const { values: v, bind } = useForm({ name: "", policy: initialPolicy, namespace: "", days: "30", host: false });
  const { data: policies = [] } = useQuery<ACLPolicyView[]>("v1/acl/policies?stale");
  const namespaces = useOverview().data?.Namespaces ?? [];
  const scoped = scopable.includes(v.policy);
  const recommended = policies.find((p) => p.Name === "ci" && p.BuiltIn)?.Name; // a user's policy may have that name
  const addOn = policies.find((p) => p.Name === hostAccess && p.BuiltIn);
  const extensible = addOn !== undefined && !["management", "monitor", "operator", "viewer"].includes(v.policy);
  const names = new Set([v.policy, "management", ...policies.filter((p) => p !== addOn).map((p) => p.Name)]);
  const fields = (expiry: string) => (
    <>
      <TextField label="Name" placeholder={placeholder} hint="The audit log shows this name." {...bind("name")} />
      <SelectField
        label="Policy"
        options={[...names].sort().map((n) => [n, n === recommended ? `${n} (recommended for pipelines)` : n])}
        hint={policies.find((p) => p.Name === v.policy)?.Description}
        {...bind("policy")}
      />
      <div class="pair">
        {scoped && (
          <SelectField
            label="In namespace"
            options={[["", "All namespaces"], ...namespaces.map((n): [string, string] => [n, n])]}
            {...bind("namespace")}
          />
        )}
        <SelectField
          label={expiry}
          options={[...[1, 7, 30, 90, 365].map((d): [string, string] => [`${d}`, pluralize(d, "day")]), ["0", "Never"]]}
          {...bind("days")}
        />
      </div>
      {extensible && (
        <CheckField
          label="Host access"
          hint="Also allows native processes and the nodes' network and paths, and so root on the nodes."
          {...bind("host")}
        />
      )}
    </>
  );
  const scope = scoped && v.namespace ? `@${v.namespace}` : "";
  const policy = v.policy + scope;
  const granted = extensible && v.host ? [policy, hostAccess + scope] : [policy];
  return { fields, name: v.name.trim(), policy, granted, hours: +v.days * 24 };
}

function CreateToken() {
  const { fields, name, policy, granted, hours } = useGrant("pipeline", "ci");
  const run = async () => {
    const rights = policy === "management" ? { Type: "management" } : { Policies: granted };
    const t = await write<NewACLToken>("v1/acl/token", { Name: name, ...rights, ExpirationTTL: hours * 3600e9 });
    return (
      <>
        <p>This is the token of {name}. Store it now, because it cannot be shown again.</p>
        <Copyable text={t.SecretID} />
        <p>A pipeline needs these variables. Only the token is secret.</p>
        <Environment token={t.SecretID} policy={policy} />
      </>
    );
  };
  const ttl = hours > 0 && `${hours}h`;
  const command = `drover acl token create${flags({ name })}${policyFlags(granted)}${flags({ ttl })}`;
  return (
    <DialogForm submit="Create token" ready={name !== ""} command={command} run={run}>
      {fields("Expires after")}
    </DialogForm>
  );
}

function InviteUser() {
  const { fields, name, granted, hours } = useGrant("alice", "developer");
  const run = async () => {
    const invitation = { Role: "user", User: name, Policies: granted, TokenTTL: hours * 3600e9 || -1 };
    const i = await write<NewInvitation>("v1/invitations", invitation);
    const addresses = clientAddresses([`https://${i.Web}`]).map((a) => a.replace(/^https:\/\/|:4646$/g, ""));
    const base = remoteBase?.href ?? `${i.BrowserURL ?? `https://${i.Web}`}/`;
    return (
      <>
        <p>Send this link to {name}. The invitation is shown only now, works once, and expires in 24 hours.</p>
        <Copyable text={`${base}ui/#invitation=${i.Token}`} />
        <p>To accept it on the command line instead:</p>
        <Copyable text={`drover login ${addresses.join(",")} --token ${i.Token}`} />
      </>
    );
  };
  const ttl = hours !== 720 && `${hours}h`;
  const command = `drover invite${flags({ user: name })}${policyFlags(granted)}${flags({ "token-ttl": ttl })}`;
  return (
    <DialogForm submit="Invite" ready={name !== ""} command={command} run={run}>
      {fields("Expires if unused for")}
    </DialogForm>
  );
}
