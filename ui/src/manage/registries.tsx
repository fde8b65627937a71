// The logins of namespaces for private registries.
import { query, request, write } from "../api";
import { Ago, Panel } from "../components/common";
import { Action } from "../components/dialog";
import type { Column } from "../components/table";
import { shellQuote } from "../format";
import { namespaceFlag } from "../jobs/address";
import { namespace, useTargetNamespace } from "../overview";
import type { RegistryLoginAnswer, RegistryLoginView } from "../types";
import { DialogButton, DialogForm, flags, TextField, useCan, useForm } from "./form";
import { actionColumn, List } from "./list";

const loginPath = (host: string, ns: string) => query(`v1/registry/${encodeURIComponent(host)}`, { namespace: ns });

const columns: Column<RegistryLoginView>[] = [
  {
    title: "Registry",
    cell: (l) => [l.Host, l.Locked && <small class="failed"> Restored without its key. Log in again.</small>],
  },
  { title: "Namespace", cell: (l) => l.Namespace },
  { title: "User name", class: "wide", cell: (l) => l.Username },
  { title: "Age", class: "wide num", width: "80px", cell: (l) => <Ago at={l.ModifyTime} /> },
];

export function RegistryLogins() {
  if (!useCan("read-job", useTargetNamespace())) return null;
  return (
    <Panel title="Registry logins">
      <List<RegistryLoginView>
        path={query("v1/registries", { namespace: namespace.value, sort: "Host" })}
        columns={[...columns, actionColumn("120px", (l) => <Logout login={l} />)]}
        id={(l) => `${l.Namespace}/${l.Host}`}
        empty="A namespace needs a login to run images from a private registry."
      />
    </Panel>
  );
}

export function AddRegistryLogin() {
  const target = useTargetNamespace();
  return useCan("submit-job", target) ? (
    <DialogButton label="Add registry login" title={`Add a registry login to namespace ${target}`}>
      <LoginForm target={target} />
    </DialogButton>
  ) : null;
}

function LoginForm({ target }: { target: string }) {
  const { values, bind } = useForm({ host: "", username: "", password: "" });
  const host = values.host.trim();
  const username = values.username.trim();
  const run = async () => {
    const login = { Username: username, Password: values.password };
    const { Warnings } = await write<RegistryLoginAnswer>(loginPath(host, target), login);
    return Warnings?.length ? <p>The login is stored, but {Warnings.join("; ")}.</p> : undefined;
  };

  const options = flags({ username, "password-stdin": true });
  const command = `drover registry login${namespaceFlag(target)} ${shellQuote(host || "HOST")}${options}`;
  return (
    <DialogForm submit="Log in" ready={Boolean(host && username && values.password)} command={command} run={run}>
      <TextField label="Registry" placeholder="ghcr.io" hint="Docker Hub is docker.io." {...bind("host")} />
      <TextField label="User name" {...bind("username")} />
      <TextField label="Password or token" secret hint="Tasks and users cannot read it." {...bind("password")} />
    </DialogForm>
  );
}

function Logout({ login }: { login: RegistryLoginView }) {
  return (
    <Action
      label="Remove"
      danger
      capability="submit-job"
      namespace={login.Namespace}
      title={`Remove the login for ${login.Host}?`}
      command={`drover registry logout${namespaceFlag(login.Namespace)} ${shellQuote(login.Host)}`}
      run={() => request(loginPath(login.Host, login.Namespace), { method: "DELETE" })}
    >
      <p>Running tasks are not affected. New private images of this registry can no longer be pulled with it.</p>
    </Action>
  );
}
