// The user's identity and permissions.
import { logOut, useSelf } from "../auth";
import { namespace } from "../overview";
import { formatDate } from "../format";
import { Panel } from "./common";

const list = (names?: string[] | null) => names?.join(", ") || "none";

export function Access() {
  const { data: self } = useSelf(namespace.value);
  if (!self) return null;
  if (self.Open) {
    return (
      <Panel title="Access">
        <p class="hint">This cluster has no access control. Anyone who can open this page has full access.</p>
      </Panel>
    );
  }
  return (
    <Panel
      title="Access"
      end={
        self.AccessorID && (
          <button class="btn" onClick={logOut}>
            Log out
          </button>
        )
      }
    >
      <dl class="properties">
        <dt>User</dt>
        <dd>{self.Name || (self.AccessorID ? "unnamed token" : "anonymous")}</dd>
        {self.AccessorID && (
          <>
            <dt>Accessor ID</dt>
            <dd class="mono">{self.AccessorID}</dd>
          </>
        )}
        {self.ExpirationTime && (
          <>
            <dt>Session expires</dt>
            <dd>{formatDate(Date.parse(self.ExpirationTime) * 1e6)}</dd>
          </>
        )}
        {self.AccessorID && !self.Management && (
          <>
            <dt>Policies</dt>
            <dd>{list([...(self.Policies ?? []), ...(self.Roles ?? [])])}</dd>
          </>
        )}
        <dt>Capabilities</dt>
        <dd>{self.Management ? "all" : list(self.Capabilities)}</dd>
        {!self.Management && (
          <>
            <dt>Namespaces</dt>
            <dd>{list(self.Namespaces)}</dd>
          </>
        )}
      </dl>
    </Panel>
  );
}
